//! Prints a request as the equivalent `curl` command, quoted for a POSIX shell.

use super::{Body, Credentials, Method, Request};
use std::fmt::Write as _;
use tenure_dial::ClientFiles;
use tenure_model::quote;

/// Returns the command that sends `request` to `base` (`http://HOST:PORT`). It contains no secrets.
#[must_use]
pub fn curl_line(base: &str, files: &ClientFiles, request: &Request, credentials: &Credentials) -> String {
    let mut line = String::new();
    // A body that cannot be a shell argument is piped in.
    let piped = match &request.body {
        Body::Inline(bytes) if !is_safe_shell_argument(bytes) => {
            append_shell_words(&mut line, &["printf", &quote(escape_for_printf(bytes).as_bytes()), "|", ""]);
            true
        }
        _ => false,
    };
    line.push_str("curl");
    let uploads = matches!(request.body, Body::Inline(_) | Body::File(_) | Body::Stdin);
    match request.method {
        Method::Get => {}
        Method::Post if uploads => {}
        method => append_shell_words(&mut line, &["", "-X", method.as_str()]),
    }
    let files = [("--cacert", &files.authorities), ("--cert", &files.certificate), ("--key", &files.key)];
    for (option, file) in files {
        if let Some(path) = file {
            append_shell_words(&mut line, &["", option, &quote(path.as_os_str().as_encoded_bytes())]);
        }
    }
    line.push_str(&credentials_to_curl_args(credentials));
    for (name, value) in &request.headers {
        append_shell_words(&mut line, &["", "-H", &quote(format!("{name}: {value}").as_bytes())]);
    }
    match &request.body {
        Body::None => {}
        Body::Inline(_) if piped => line.push_str(" --data-binary @-"),
        Body::Inline(bytes) => append_shell_words(&mut line, &["", "--data-raw", &quote(bytes)]),
        Body::File(path) if path.as_os_str() == "-" => line.push_str(" --data-binary @./-"),
        Body::File(path) => {
            let source = [b"@", path.as_os_str().as_encoded_bytes()].concat();
            append_shell_words(&mut line, &["", "--data-binary", &quote(&source)]);
        }
        Body::Stdin => line.push_str(" --data-binary @-"),
    }
    if let Some(path) = &request.save_as {
        append_shell_words(&mut line, &["", "-o", &quote(path.as_os_str().as_encoded_bytes())]);
    }
    line.push(' ');
    line.push_str(&quote(format!("{base}{}", request.path_and_query()).as_bytes()));
    line
}

fn credentials_to_curl_args(credentials: &Credentials) -> String {
    match credentials.user() {
        // curl asks for the password.
        Some(user) => format!(" -u {}", quote(user.as_bytes())),
        None if credentials.is_anonymous() => String::new(),
        None => " -H \"Authorization: Bearer $TENURE_TOKEN\"".to_owned(),
    }
}

fn append_shell_words(line: &mut String, words: &[&str]) {
    line.push_str(&words.join(" "));
}

/// Checks whether the bytes can be a shell argument. An argument can hold any UTF-8 but NUL. Other control characters,
/// except newline and tab, would garble the terminal.
fn is_safe_shell_argument(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_ok_and(|text| !text.chars().any(|c| c.is_control() && c != '\n' && c != '\t'))
}

fn escape_for_printf(bytes: &[u8]) -> String {
    let mut format = String::new();
    for byte in bytes {
        match byte {
            b'%' => format.push_str("%%"),
            b'\\' => format.push_str(r"\\"),
            // printf would take a leading hyphen for an option.
            b'-' if format.is_empty() => format.push_str(r"\055"),
            0x20..=0x7e => format.push(char::from(*byte)),
            _ => {
                // Octal with three digits is the only escape that every printf knows. Writing to a String cannot fail.
                write!(format, "\\{byte:03o}").ok();
            }
        }
    }
    format
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use std::process::Command;

    const BASE: &str = "http://127.0.0.1:2379";

    fn curl_line(base: &str, request: &Request) -> String {
        super::curl_line(base, &ClientFiles::default(), request, &Credentials::default())
    }

    fn put_request(body: &'static [u8]) -> Request {
        Request::for_key(Method::Put, "/v1/kv/", b"a b").body(Body::Inline(Bytes::from_static(body)))
    }

    #[test]
    fn common_requests_print_as_minimal_curl_commands() {
        let get = Request::for_key(Method::Get, "/v1/kv/", b"app/db");
        assert_eq!(curl_line(BASE, &get), "curl http://127.0.0.1:2379/v1/kv/app/db");
        let list = Request::new(Method::Get, "/v1/kv").with("prefix", "app/").flag("keys_only", true);
        assert_eq!(curl_line(BASE, &list), "curl 'http://127.0.0.1:2379/v1/kv?prefix=app/&keys_only'");
        let cas = put_request(b"it's").header("If-Match", "\"12\"");
        let wanted = r#"curl -X PUT -H 'If-Match: "12"' --data-raw 'it'\''s' http://127.0.0.1:2379/v1/kv/a%20b"#;
        assert_eq!(curl_line(BASE, &cas), wanted);
        let delete = Request::for_key(Method::Delete, "/v1/kv/", b"k");
        assert_eq!(curl_line(BASE, &delete), "curl -X DELETE http://127.0.0.1:2379/v1/kv/k");
        let incr = Request::for_key(Method::Post, "/v1/counters/", b"hits").with("add", "2");
        assert_eq!(curl_line(BASE, &incr), "curl -X POST 'http://127.0.0.1:2379/v1/counters/hits?add=2'");
        let ann = Credentials::from_password("ann", "secret").unwrap();
        assert_eq!(
            super::curl_line(BASE, &ClientFiles::default(), &get, &ann),
            "curl -u ann http://127.0.0.1:2379/v1/kv/app/db"
        );
        let mut snapshot = Request::new(Method::Get, "/v1/snapshot");
        snapshot.save_as = Some("my backup".into());
        assert_eq!(curl_line(BASE, &snapshot), "curl -o 'my backup' http://127.0.0.1:2379/v1/snapshot");
    }

    #[test]
    fn credentials_are_printed_without_their_secrets() {
        assert_eq!(credentials_to_curl_args(&Credentials::from_user_name("a b")), " -u 'a b'");
        let token = Credentials::from_token("abc.1").unwrap();
        assert_eq!(credentials_to_curl_args(&token), r#" -H "Authorization: Bearer $TENURE_TOKEN""#);
    }

    #[test]
    fn file_and_stdin_bodies_are_referenced_not_inlined() {
        let file = Request::for_key(Method::Put, "/v1/kv/", b"k").body(Body::File("logo.png".into()));
        assert_eq!(curl_line(BASE, &file), "curl -X PUT --data-binary @logo.png http://127.0.0.1:2379/v1/kv/k");
        let stdin = Request::new(Method::Post, "/v1/txn").body(Body::Stdin);
        assert_eq!(curl_line(BASE, &stdin), "curl --data-binary @- http://127.0.0.1:2379/v1/txn");
    }

    /// Runs the command in a real shell and checks the arguments that curl would get.
    #[test]
    fn quoted_arguments_survive_a_real_shell() {
        for body in [&b"plain"[..], b"", b"it's $HOME `x` \"q\" \\ !", b"two\nlines\n", b"@file", "grüße".as_bytes()]
        {
            let line = curl_line(BASE, &put_request(b"").body(Body::Inline(Bytes::copy_from_slice(body))));
            let script = format!("curl() {{ printf '%s\\0' \"$@\"; }}; {line}");
            let output = Command::new("sh").arg("-c").arg(script).output().unwrap();
            let args: Vec<&[u8]> = output.stdout.split(|byte| *byte == 0).collect();
            assert_eq!(args[..2], [&b"-X"[..], b"PUT"]);
            assert_eq!(args[2..4], [&b"--data-raw"[..], body], "{line}");
            assert_eq!(args[4], b"http://127.0.0.1:2379/v1/kv/a%20b");
        }
    }

    #[test]
    fn binary_bodies_are_piped_exactly() {
        let body: Vec<u8> = (0..=255).chain(*b"100% \\n").collect();
        let line = curl_line(BASE, &put_request(b"").body(Body::Inline(body.clone().into())));
        assert!(line.contains("| curl -X PUT --data-binary @- "), "{line}");
        let script = format!("curl() {{ cat; }}; {line}");
        let output = Command::new("sh").arg("-c").arg(script).output().unwrap();
        assert_eq!(output.stdout, body);
    }
}
