//! Determines the client's credentials from flags, environment variables, the context, a file, or a terminal prompt.
//!
//! Invariants: a password prompt uses the terminal directly and does not echo, so standard input and output remain the
//! command's. The terminal is restored afterwards. No message shows a password or token.

use crate::args::Global;
use crate::client::Credentials;
use crate::exit::CliError;
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr};
use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use tenure_client::internal::http::trim_file_password;
use tenure_dial::files::read_text_from;

/// Input limit for a password. It is more than the server accepts.
const PASSWORD_BYTES_MAX: u64 = 4 << 10;
const TERMINAL: &str = "/dev/tty";
const CTRL_C: u8 = 0x03;
const CTRL_D: u8 = 0x04;
const ERASE_LINE: u8 = 0x15;
/// The exit code that shells use for SIGINT.
const SIGINT_EXIT_CODE: u8 = 130;

/// Returns the credentials from flags and variables, or else from the context. With `--curl` there is no password
/// prompt, since no password is printed.
pub(crate) fn resolve_credentials(
    global: &Global,
    context_user: Option<&str>,
    context_file: Option<PathBuf>,
) -> Result<Credentials, CliError> {
    let ambiguous = |what: &str| Err(CliError::Usage(format!("{what} are both given: use only one")));
    if let Some(file) = &global.token_file {
        let has_others = global.token.is_some() || global.user.is_some() || global.password_file.is_some();
        return if has_others {
            ambiguous("--token-file and --user, --token or --password-file")
        } else {
            Ok(Credentials::from_token_file(file)?)
        };
    }
    if let Some(token) = &global.token {
        return match (&global.user, &global.password_file) {
            (Some(_), _) => ambiguous("--user (TENURE_USER) and --token (TENURE_TOKEN)"),
            (None, Some(_)) => ambiguous("--password-file (TENURE_PASSWORD_FILE) and a token"),
            (None, None) => Ok(Credentials::from_token(&token.0)?),
        };
    }
    let (user, file) = match &global.user {
        Some(user) => (user.0.as_str(), global.password_file.clone()),
        None => match context_user {
            Some(user) => (user, global.password_file.clone().or(context_file)),
            None if global.password_file.is_some() => {
                return Err(CliError::Usage("--password-file (TENURE_PASSWORD_FILE) requires --user".to_owned()));
            }
            None => return Ok(Credentials::default()),
        },
    };
    if user.contains(':') && file.is_some() {
        return ambiguous("--password-file (TENURE_PASSWORD_FILE) and a password");
    }
    if global.curl {
        return Ok(Credentials::from_user_name(user_name_part(user)));
    }
    let Login { name, password } =
        read_login(user, file.as_deref(), "--password-file FILE, or as --user NAME:PASSWORD")?;
    let credentials = Credentials::from_password(&name, &password)?;
    Ok(match &file {
        Some(file) => credentials.follow_password_file(file),
        None => credentials,
    })
}

/// Returns the name of the user that the options or the context give.
pub fn find_configured_user(global: &Global) -> Result<Option<String>, CliError> {
    match &global.user {
        Some(user) => Ok(Some(user_name_part(&user.0).to_owned())),
        None => Ok(super::context::load_for(global)?.user),
    }
}

/// A user's name and password.
pub struct Login {
    pub name: String,
    pub password: String,
}

/// Prompts on the terminal for a user's current password.
pub fn ask_current_password(user: &str) -> Result<String, CliError> {
    prompt_password("current password", user, "--user NAME with --password-file FILE")
}

pub fn user_name_part(user: &str) -> &str {
    user.split_once(':').map_or(user, |(name, _)| name)
}

/// Parses `NAME[:PASSWORD]`. A missing password is read from the file, or else asked for at the terminal.
pub fn read_login(user: &str, file: Option<&Path>, instead: &str) -> Result<Login, CliError> {
    if user_name_part(user).is_empty() {
        return Err(CliError::Usage("a user must be NAME or NAME:PASSWORD, and the name cannot be empty".to_owned()));
    }
    let password = match (user.split_once(':'), file) {
        (Some((_, password)), _) => password.to_owned(),
        (None, Some(file)) => read_password_file(file)?,
        (None, None) => prompt_password("password", user, instead)?,
    };
    Ok(Login { name: user_name_part(user).to_owned(), password })
}

/// Like `read_login`, for a new password: the terminal asks for it twice.
pub fn read_new_login(user: &str, file: Option<&Path>, instead: &str) -> Result<Login, CliError> {
    if file.is_none() && !user.contains(':') && !user.is_empty() {
        let password = prompt_password("new password", user, instead)?;
        if prompt_password("repeat the new password", user, instead)? != password {
            return Err(CliError::Usage("the two passwords differ: nothing was changed".to_owned()));
        }
        return Ok(Login { name: user.to_owned(), password });
    }
    read_login(user, file, instead)
}

fn read_password_file(path: &Path) -> Result<String, CliError> {
    let shown = path.display().to_string();
    match File::open(path).and_then(|file| read_text_from(file, PASSWORD_BYTES_MAX)) {
        Ok(text) => Ok(trim_file_password(&text).to_owned()),
        Err(error) => Err(match error.kind() {
            ErrorKind::FileTooLarge => CliError::Usage(format!("{shown} is too long for a password file")),
            ErrorKind::InvalidData => CliError::Usage(format!("{shown}: {error}")),
            _ => CliError::io(&shown, &error),
        }),
    }
}

fn prompt_password(what: &str, user: &str, instead: &str) -> Result<String, CliError> {
    let Ok(mut terminal) = File::options().read(true).write(true).open(TERMINAL) else {
        return Err(CliError::Usage(format!(
            "no terminal is available to prompt for the {what} of {user:?}: pass it with {instead}"
        )));
    };
    let wrong = |error: std::io::Error| CliError::io(TERMINAL, &error);
    write!(terminal, "{what} of {}: ", user.escape_debug()).map_err(wrong)?;
    let quiet = NoEchoGuard::new(&terminal).map_err(|error| wrong(error.into()))?;
    let typed = read_edited_line(&mut &terminal);
    drop(quiet);
    terminal.write_all(b"\n").map_err(wrong)?;
    let typed = typed.map_err(wrong)?.ok_or(CliError::SilentExit(SIGINT_EXIT_CODE))?;
    String::from_utf8(typed).map_err(|_| CliError::Usage("the password is not UTF-8 text".to_owned()))
}

/// Reads a line with basic editing. Returns `None` if the user cancels.
fn read_edited_line(terminal: &mut impl std::io::Read) -> std::io::Result<Option<Vec<u8>>> {
    let (mut typed, mut byte) = (Vec::new(), [0]);
    loop {
        if terminal.read(&mut byte)? == 0 {
            return Ok(None);
        }
        match byte[0] {
            b'\r' | b'\n' => return Ok(Some(typed)),
            CTRL_C | CTRL_D => return Ok(None),
            ERASE_LINE => typed.clear(),
            0x08 | 0x7f => {
                // A character may be several bytes.
                while typed.pop().is_some_and(|last| last & 0xc0 == 0x80) {}
            }
            other if u64::try_from(typed.len()).is_ok_and(|length| length < PASSWORD_BYTES_MAX) => typed.push(other),
            _ => {}
        }
    }
}

/// Turns off the terminal's echo, line editing and signal keys until dropped, so that it is restored even after Ctrl-C.
struct NoEchoGuard<'a> {
    terminal: &'a File,
    original_settings: Termios,
}

impl<'a> NoEchoGuard<'a> {
    fn new(terminal: &'a File) -> rustix::io::Result<Self> {
        let before = tcgetattr(terminal)?;
        let mut quiet = before.clone();
        quiet.local_modes -= LocalModes::ECHO | LocalModes::ECHONL | LocalModes::ICANON | LocalModes::ISIG;
        quiet.special_codes[SpecialCodeIndex::VMIN] = 1;
        quiet.special_codes[SpecialCodeIndex::VTIME] = 0;
        tcsetattr(terminal, OptionalActions::Flush, &quiet)?;
        Ok(Self { terminal, original_settings: before })
    }
}

impl Drop for NoEchoGuard<'_> {
    fn drop(&mut self) {
        // If the terminal is gone, there is nothing to restore.
        tcsetattr(self.terminal, OptionalActions::Flush, &self.original_settings).ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_prompt_supports_line_editing() {
        let read =
            |bytes: &[u8]| read_edited_line(&mut &bytes[..]).unwrap().map(|typed| String::from_utf8(typed).unwrap());
        assert_eq!(read(b"secret\r").as_deref(), Some("secret"));
        assert_eq!(read("sü\u{7f}ecx\u{8}ret\n".as_bytes()).as_deref(), Some("secret"));
        assert_eq!(read(b"wrong\x15right\n").as_deref(), Some("right"));
        assert_eq!(read(b"\x7f\n").as_deref(), Some(""));
        for given_up in [&b"sec\x03"[..], b"\x04", b"never ended"] {
            assert_eq!(read(given_up), None);
        }
    }

    #[test]
    fn password_comes_from_the_argument_or_a_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("password");
        std::fs::write(&file, "p:w \r\n").unwrap();
        let login = |user, file: Option<&Path>| read_login(user, file, "").map(|login| (login.name, login.password));
        let pair = |name: &str, password: &str| (name.to_owned(), password.to_owned());
        assert_eq!(login("ann:a:b", None).unwrap(), pair("ann", "a:b"));
        assert_eq!(login("ann:", None).unwrap(), pair("ann", ""));
        assert_eq!(login("ann", Some(&file)).unwrap(), pair("ann", "p:w "));
        let wrong = login(":canary", None).unwrap_err();
        assert!(wrong.exit_code() == 2 && !wrong.to_string().contains("canary"), "{wrong}");
        std::fs::write(&file, vec![b'x'; 5 << 10]).unwrap();
        assert!(login("ann", Some(&file)).unwrap_err().to_string().contains("too long for a password file"));
        assert!(login("ann", Some(&dir.path().join("none"))).unwrap_err().to_string().contains("none"));
    }
}
