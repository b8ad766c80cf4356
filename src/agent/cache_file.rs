//! The file of `--cache`: a command's last good output, and where in the store's history that comes from.
//!
//! Invariant: no other kind of file is ever replaced. This module must not know what the output is.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::path::Path;
use tenure_client::internal::mirror::Provenance;
use tenure_shell::atomic_file::AtomicFile;
use tenure_shell::exit::CliError;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Saved<T> {
    #[serde(flatten)]
    pub(crate) contents: T,
    #[serde(flatten)]
    pub(crate) provenance: Provenance,
}

fn foreign_file_error(path: &Path) -> CliError {
    CliError::other(format!("--cache {}: it is another kind of file; remove it, or choose another", path.display()))
}

impl<T: Serialize + DeserializeOwned> Saved<T> {
    /// Fails for another kind of file. Otherwise returns what was saved, or why there is nothing to use.
    pub(crate) fn load(path: &Path) -> Result<Result<Self, String>, CliError> {
        match std::fs::read(path) {
            Err(_) if path.is_dir() => Err(foreign_file_error(path)),
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Ok(Err(error.to_string())),
            Ok(bytes) if !bytes.is_empty() => {
                serde_json::from_slice(&bytes).map(Ok).map_err(|_| foreign_file_error(path))
            }
            _ => Ok(Err("nothing was saved in it yet".to_owned())),
        }
    }

    pub(crate) fn save(&self, path: &Path) -> Result<(), CliError> {
        let text = format!("{}\n", serde_json::json!(self));
        let there = match std::fs::read(path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
            read => read.map_err(|error| CliError::io(&path.display().to_string(), &error))?,
        };
        if there == text.as_bytes() {
            return Ok(());
        }
        if !there.is_empty() && serde_json::from_slice::<Self>(&there).is_err() {
            return Err(foreign_file_error(path));
        }
        let mut file = AtomicFile::create(path)?;
        file.write_bytes(text.as_bytes())?;
        file.commit()
    }
}
