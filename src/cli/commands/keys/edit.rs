//! `edit`: opens a value in `$EDITOR`, and writes it back only if the key has not changed in the meantime.

use crate::args::Edit;
use crate::client::replies::WriteResult;
use crate::client::{Body, Entry, Kind, Method, Request};
use crate::commands::history::versions::print_diff;
use bytes::Bytes;
use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io::{BufRead as _, IsTerminal as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use tenure_schema::scalars::is_type_hint;
use tenure_schema::tree::Tree;
use tenure_schema::yaml::YamlReader;
use tenure_shell::exit::CliError;
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::session::{Session, destination, print_note, print_warning};

const KV: &str = "/v1/kv/";
/// How much the aliases in a YAML value may copy.
const YAML_COPIED_BYTES_MAX: usize = 1 << 20;

/// The state that the edited text is based on.
struct OriginalValue {
    value: Vec<u8>,
    /// The key's revision, or 0 if the key does not exist.
    revision: i64,
    content_type: Option<String>,
    has_lease: bool,
}

impl From<Option<Entry>> for OriginalValue {
    fn from(entry: Option<Entry>) -> Self {
        match entry {
            None => Self { value: Vec::new(), revision: 0, content_type: None, has_lease: false },
            Some(entry) => Self {
                value: entry.value_bytes(),
                revision: entry.mod_revision,
                has_lease: entry.lease.is_some() || entry.ttl_ms.is_some(),
                content_type: entry.content_type,
            },
        }
    }
}

pub(crate) async fn edit(session: &mut Session, args: &Edit) -> Result<(), CliError> {
    session.mode.require_one_of(&[Mode::Human])?;
    session.reject_curl("edit")?;
    let key = &args.key.0;
    let mut base = fetch_current_value(session, key).await?;
    let file = ScratchFile::create(key, base.content_type.as_deref(), &base.value)?;
    loop {
        let outcome = run_editor(&file.path);
        let mut edited = std::fs::read(&file.path).map_err(|error| CliError::io("the edited file", &error))?;
        if base.revision != 0 {
            drop_added_newline(&base.value, &mut edited);
        }
        if let Err(message) = outcome {
            let error = CliError::other(message);
            return Err(if edited == base.value {
                file.remove().err().unwrap_or(error)
            } else {
                with_kept_file_hint(error, &file)
            });
        }
        if edited == base.value {
            print_note("you made no changes, so nothing was saved");
            return file.remove();
        }
        if is_json_object_or_array(&base.value) && !is_json_object_or_array(&edited) {
            let error = CliError::other("the original value was JSON, but your edit is not valid JSON".to_owned());
            return Err(with_kept_file_hint(error.with_hint("to store it anyway, use `tenure put`".to_owned()), &file));
        }
        match save_if_unchanged(session, args, &base, &edited).await {
            Ok(revision) => {
                session.out.print_line(format!("saved, revision {revision}"))?;
                return file.remove();
            }
            Err(CliError::Client(error))
                if error.kind() == Kind::ConditionFailed
                    && !error.has_code("fenced")
                    && !error.has_code("fence-required") =>
            {
                let theirs = fetch_current_value(session, key).await?;
                session.out.print_line(format!(
                    "{} changed while you were editing it. Stored value (-) and your version (+):",
                    escape_bytes(key)
                ))?;
                print_diff(&mut session.out, &theirs.value, &edited)?;
                session.out.flush()?;
                match prompt_conflict_choice()? {
                    ConflictChoice::Overwrite => {
                        let revision = save_if_unchanged(session, args, &theirs, &edited)
                            .await
                            .map_err(|error| with_kept_file_hint(error, &file))?;
                        session.out.print_line(format!("saved, revision {revision}"))?;
                        return file.remove();
                    }
                    ConflictChoice::EditAgain => base = theirs,
                    ConflictChoice::Abort => return Err(with_kept_file_hint(error.into(), &file)),
                }
            }
            Err(error) => return Err(with_kept_file_hint(error, &file)),
        }
    }
}

/// Removes the final newline that editors add, if the original value had none.
fn drop_added_newline(before: &[u8], edited: &mut Vec<u8>) {
    if !before.ends_with(b"\n") && edited.ends_with(b"\n") {
        edited.pop();
        if edited.ends_with(b"\r") && !before.ends_with(b"\r") {
            edited.pop();
        }
    }
}

/// Checks for a JSON object or array. Any other JSON value may be meant as text.
fn is_json_object_or_array(value: &[u8]) -> bool {
    let parsed: Result<serde_json::Value, _> = serde_json::from_slice(value);
    parsed.is_ok_and(|parsed| parsed.is_object() || parsed.is_array())
}

/// Adds the scratch file's path to the error. The file is kept, so that an error never loses the user's edits.
fn with_kept_file_hint(error: CliError, file: &ScratchFile) -> CliError {
    error.with_hint(format!("your text is saved in {}", file.path.display()))
}

async fn fetch_current_value(session: &mut Session, key: &[u8]) -> Result<OriginalValue, CliError> {
    let request = Request::for_key(Method::Get, KV, key).with("format", "json");
    match session.send(&request).await {
        Ok(answer) => Ok(Some(answer.json::<Entry>()?).into()),
        Err(CliError::Client(error)) if error.has_code("key-not-found") => Ok(None.into()),
        Err(error) => Err(error),
    }
}

async fn save_if_unchanged(
    session: &mut Session,
    args: &Edit,
    base: &OriginalValue,
    text: &[u8],
) -> Result<i64, CliError> {
    let mut request = Request::for_key(Method::Put, KV, &args.key.0).body(Body::Inline(Bytes::copy_from_slice(text)));
    request = match base.revision {
        0 => request.header("If-None-Match", "*"),
        revision => request.header("If-Match", format!("\"{revision}\"")),
    };
    if let Some(content_type) = choose_content_type(base, text) {
        request = request.header("Content-Type", content_type.to_owned());
    }
    let request = args.fence.add_to_request(request.flag("keep_ttl", base.has_lease));
    Ok(session.send(&request).await?.json::<WriteResult>()?.revision)
}

/// `apply` stores a null, or a word such as `True`, as YAML. Text that replaces it loses that type, or `We are #1`
/// would end at the comment. The console does the same in `chooseContentType`.
fn choose_content_type<'a>(base: &'a OriginalValue, text: &[u8]) -> Option<&'a str> {
    let content_type = base.content_type.as_deref()?;
    if !is_type_hint(content_type, &base.value) || is_type_hint(content_type, text) {
        return Some(content_type);
    }
    let document = YamlReader::new(str::from_utf8(text).ok()?, YAML_COPIED_BYTES_MAX).read_document().ok()??;
    matches!(document.tree, Tree::List(_) | Tree::Map(_)).then(|| {
        print_warning("templates and schemas read this value as a YAML map or list. For text, use `tenure put`");
        content_type
    })
}

enum ConflictChoice {
    EditAgain,
    Overwrite,
    Abort,
}

fn prompt_conflict_choice() -> Result<ConflictChoice, CliError> {
    if !std::io::stdin().is_terminal() || !std::io::stderr().is_terminal() {
        return Ok(ConflictChoice::Abort);
    }
    let mut stderr = std::io::stderr();
    write!(stderr, "Edit again (e), overwrite the stored value (o), or abort (a)? ")
        .and_then(|()| stderr.flush())
        .map_err(|error| CliError::io("stderr", &error))?;
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer).map_err(|error| CliError::io("standard input", &error))?;
    Ok(match answer.trim() {
        "e" => ConflictChoice::EditAgain,
        "o" => ConflictChoice::Overwrite,
        _ => ConflictChoice::Abort,
    })
}

/// `$VISUAL` or `$EDITOR` may hold arguments, so a shell splits it; the file is passed on as an argument.
fn run_editor(file: &Path) -> Result<(), String> {
    let chosen = ["VISUAL", "EDITOR"].into_iter().filter_map(std::env::var_os).find(|editor| !editor.is_empty());
    let editor = chosen.unwrap_or_else(|| OsString::from("vi"));
    let mut script = editor.clone();
    script.push(" \"$@\"");
    let mut shell = Command::new("sh");
    destination::pass_to_child(&mut shell);
    match shell.arg("-c").arg(script).arg("sh").arg(file).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("the editor {} failed ({status}); nothing was saved", editor.to_string_lossy())),
        Err(error) => Err(format!("sh: {error}")),
    }
}

/// A private file with the value, named so that editors recognise its syntax. It stays if the command fails or is
/// killed, so that the edit is not lost.
struct ScratchFile {
    path: PathBuf,
}

impl ScratchFile {
    fn create(key: &[u8], content_type: Option<&str>, value: &[u8]) -> Result<Self, CliError> {
        let last = key.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
        let name: String = String::from_utf8_lossy(last)
            .chars()
            .map(|c| if c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_') { c } else { '_' })
            .take(64)
            .collect();
        let extension = match content_type {
            Some("application/json") if !name.ends_with(".json") => ".json",
            _ => "",
        };
        let directory = std::env::temp_dir();
        for attempt in 0..100 {
            let path = directory.join(format!("tenure-{}-{attempt}-{name}{extension}", std::process::id()));
            let opened = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
            match opened {
                Ok(mut file) => {
                    file.write_all(value).map_err(|error| CliError::io(&path.display().to_string(), &error))?;
                    return Ok(Self { path });
                }
                Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(CliError::io(&path.display().to_string(), &error)),
            }
        }
        Err(CliError::other(format!("cannot find an unused file name in {}", directory.display())))
    }

    fn remove(self) -> Result<(), CliError> {
        std::fs::remove_file(&self.path).map_err(|error| CliError::io(&self.path.display().to_string(), &error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn the_scratch_file_is_private_and_named_for_the_editor() {
        let file = ScratchFile::create(b"app/opt s", Some("application/json"), b"{}").unwrap();
        assert!(file.path.to_str().unwrap().ends_with("opt_s.json"));
        assert_eq!(std::fs::metadata(&file.path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(std::fs::read(&file.path).unwrap(), b"{}");
        let second = ScratchFile::create(b"app/opt s", Some("application/json"), b"").unwrap();
        assert_ne!(file.path, second.path);
        file.remove().unwrap();
        second.remove().unwrap();
    }
}
