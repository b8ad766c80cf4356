//! The async runtime of the client commands.

use super::exit::CliError;

/// Runs a command's future on this thread.
pub fn block_on<T>(command: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| CliError::io("async runtime", &error))?.block_on(command)
}
