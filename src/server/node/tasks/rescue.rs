//! Resets a forgotten root password through a Unix socket in the data directory.
//!
//! Invariants: only local users with access to that socket can do this, and no network port offers it. The request is
//! one line with the password, and the response is one line. A member that cannot bind the socket still serves.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_model::ROOT;
use tenure_service::audit::{AuthMethod, Ending, Request};
use tenure_service::{Context, Password, Service};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;

/// The socket's file name in the data directory.
pub(crate) const SOCKET_FILE: &str = "root.sock";
const DONE: &str = "done";
const LINE_BYTES_MAX: u64 = 8 << 10;
const RESET_TIMEOUT: Duration = Duration::from_secs(10);

/// Serves the socket until stopped.
pub(crate) async fn serve_password_reset(data: PathBuf, service: Service) {
    let path = data.join(SOCKET_FILE);
    // Any existing socket is stale, because this process holds the directory's lock.
    std::fs::remove_file(&path).ok();
    let listener = match UnixListener::bind(&path) {
        Ok(listener) => listener,
        Err(error) => {
            tracing::info!(%error, path = %path.display(), "cannot bind the socket for resetting the root password");
            return;
        }
    };
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                let answered = timeout(RESET_TIMEOUT, handle_password_reset(stream, &service)).await;
                if !matches!(answered, Ok(Ok(()))) {
                    tracing::debug!("a root password reset connection failed or timed out");
                }
            }
            Err(_) => tokio::time::sleep(Duration::from_secs(1)).await,
        }
    }
}

async fn handle_password_reset(mut stream: UnixStream, service: &Service) -> io::Result<()> {
    let mut line = String::new();
    BufReader::new((&mut stream).take(LINE_BYTES_MAX)).read_line(&mut line).await?;
    let said = match line.strip_suffix('\n') {
        None | Some("") => "a password must be 1 to 8000 bytes long".to_owned(),
        Some(password) => {
            let request =
                || Request { api: "host", operation: "auth_reset_root", administers: true, ..Request::default() };
            let trail = service.audit().start_trail(request);
            let context = Context { trail: trail.clone(), ..Context::system(RESET_TIMEOUT) };
            let reset = service.accounts().reset_root(&context, Password::new(password.into())).await;
            if let Some(trail) = trail {
                trail.record_auth_method(AuthMethod::Host, None);
                trail.finish(if reset.is_ok() { Ending::Done } else { Ending::Failed }, "");
            }
            match reset {
                Ok(()) => {
                    tracing::warn!(user = ROOT, "the root password was reset through the local socket");
                    DONE.to_owned()
                }
                Err(failure) => failure.to_string().replace('\n', " "),
            }
        }
    };
    stream.write_all((said + "\n").as_bytes()).await
}

/// Asks the member that runs on this data directory to set root's password.
///
/// # Errors
/// If no member runs there, this user has no access to the socket, or the member fails to set the password.
pub async fn reset_root(data: &Path, password: &str) -> io::Result<()> {
    let asked = async {
        let mut stream = UnixStream::connect(data.join(SOCKET_FILE)).await?;
        stream.write_all((password.to_owned() + "\n").as_bytes()).await?;
        let mut said = String::new();
        stream.take(LINE_BYTES_MAX).read_to_string(&mut said).await?;
        Ok(said)
    };
    let said: io::Result<String> = timeout(RESET_TIMEOUT + Duration::from_secs(1), asked).await?;
    match said?.trim_end() {
        DONE => Ok(()),
        why => Err(io::Error::other(why.to_owned())),
    }
}
