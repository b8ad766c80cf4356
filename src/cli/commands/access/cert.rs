//! `cert`: a simple CA in a directory of its own, for users who have none.
//!
//! Invariants: an existing CA is never replaced. A certificate and its key may be replaced, one after the other and
//! each atomically. Private keys are readable only by their owner.

use crate::args::{CA_VALIDITY, CertCommand, CertIssue, CertRevoke, CertShow};
use crate::client::quote;
use crate::exit::{CONDITION_FAILED, CliError};
use crate::output::{Mode, Printer};
use crate::session::print_note;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;
use tenure_dial::internal::replace_file;
use tenure_env::{Clock as _, Entropy as _, SystemClock, SystemEntropy};
use tenure_net::tls::{
    Authority, CertificateInfo, Holder, Issued, TlsError, Validity, format_unix_seconds, parse_certificate,
    read_certificates,
};

const WORLD_READABLE: u32 = 0o644;
const OWNER_ONLY: u32 = 0o600;
/// Validity of the CRL. It is regenerated on each revocation, and servers also accept an outdated one.
const CRL_VALIDITY: Duration = Duration::from_secs(10 * 365 * 24 * 3_600);

impl From<TlsError> for CliError {
    fn from(error: TlsError) -> Self {
        Self::other(error.to_string())
    }
}

pub(crate) fn run(command: &CertCommand, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
    match command {
        CertCommand::Init(args) => create_ca(&args.authority.dir, args.name.as_deref(), args.lasts),
        CertCommand::Issue(args) => issue_certificate(args),
        CertCommand::Revoke(args) => revoke_certificates(args),
        CertCommand::Show(args) => show_certificates(args, mode.require_one_of(Mode::BASIC)?, out),
    }
}

fn validity_from_now(lasts: Duration) -> Validity {
    Validity { now_ms: SystemClock::new().wall_ms(), lasts }
}

fn create_ca(dir: &Path, name: Option<&str>, lasts: Duration) -> Result<(), CliError> {
    let (certificate, key) = (dir.join("ca.crt"), dir.join("ca.key"));
    if let Some(there) = [&certificate, &key].into_iter().find(|path| path.exists()) {
        let message = format!(
            "{} already exists: replacing it would invalidate the certificates that this CA issued",
            there.display()
        );
        return Err(CliError::Failed {
            message,
            hint: Some("use a different --dir to create a second CA".to_owned()),
            code: CONDITION_FAILED,
        });
    }
    // Two CAs with the same name are easily confused.
    let name = name.map_or_else(|| format!("Tenure CA {:08x}", SystemEntropy.next_u64() >> 32), str::to_owned);
    save_certificate_and_key(&Authority::generate(&name, validity_from_now(lasts))?, &certificate, &key)?;
    let (typed, dir) = (shell_quote_path(dir), dir.display());
    print_note(&format!("created a certificate authority (CA) in the directory '{dir}'"));
    print_note(&format!(
        "give {dir}/ca.crt to every member and client. Keep {dir}/ca.key secret: anyone who has it can impersonate \
         any user or member"
    ));
    print_note(&format!("to issue a member's certificate: tenure cert issue --dir {typed} --server NAME --san HOST"));
    print_note(&format!("to issue a user's certificate: tenure cert issue --dir {typed} --client USER"));
    Ok(())
}

/// Returns the path quoted for a shell.
fn shell_quote_path(path: &Path) -> String {
    quote(path.as_os_str().as_encoded_bytes())
}

fn load_ca(dir: &Path) -> Result<Authority, CliError> {
    let loaded = Authority::load(&dir.join("ca.crt"), &dir.join("ca.key"));
    loaded.map_err(|error| CliError::from(error).with_hint("create a CA with `tenure cert init`".to_owned()))
}

fn issue_certificate(args: &CertIssue) -> Result<(), CliError> {
    let (dir, validity) = (&args.authority.dir, validity_from_now(args.lasts));
    if args.init && !dir.join("ca.crt").exists() {
        create_ca(dir, None, CA_VALIDITY)?;
    }
    let authority = load_ca(dir)?;
    let (name, issued) = match (&args.server, &args.client) {
        (Some(name), _) => {
            let mut hosts: Vec<String> = args.san.iter().map(|host| host.trim().to_owned()).collect();
            hosts.extend(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
            hosts.extend(Some(name.clone()).filter(|name| is_valid_host_name(name)));
            hosts.sort();
            hosts.dedup();
            (name, authority.issue(Holder::Server { name, hosts: &hosts }, validity)?)
        }
        (None, Some(user)) => (user, authority.issue(Holder::Client { user }, validity)?),
        (None, None) => return Err(CliError::Usage("specify --server NAME or --client USER".to_owned())),
    };
    let file = sanitize_file_name(name);
    if file == "ca" {
        return Err(CliError::Usage("the name ca is reserved for the CA's own files; choose another name".to_owned()));
    }
    let (certificate, key) = (dir.join(format!("{file}.crt")), dir.join(format!("{file}.key")));
    save_certificate_and_key(&issued, &certificate, &key)?;
    let (certificate, key, ca) =
        (shell_quote_path(&certificate), shell_quote_path(&key), shell_quote_path(&dir.join("ca.crt")));
    let use_it = match args.server {
        Some(_) => format!("tenure serve --tls-cert {certificate} --tls-key {key}"),
        None => format!("tenure --endpoints https://… --ca {ca} --cert {certificate} --key {key}"),
    };
    print_note(&format!("created {certificate} and {key}"));
    print_note(&format!("to use them: {use_it}"));
    Ok(())
}

fn revoke_certificates(args: &CertRevoke) -> Result<(), CliError> {
    let dir = &args.authority.dir;
    let list = dir.join("ca.crl");
    let former = Some(list.as_path()).filter(|list| list.exists());
    let text = load_ca(dir)?.revoke(&args.files, former, validity_from_now(CRL_VALIDITY))?;
    write_atomically(&list, &text, WORLD_READABLE)?;
    print_note(&format!(
        "updated the revocation list {}. Members that use it as --tls-client-crl will reject \
         the revoked certificates within a second",
        list.display()
    ));
    Ok(())
}

fn show_certificates(args: &CertShow, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
    let mut documents = Vec::new();
    for path in &args.files {
        for certificate in read_certificates(path)? {
            let facts =
                parse_certificate(&certificate).map_err(|why| CliError::other(format!("{}: {why}", path.display())))?;
            match mode {
                Mode::Human => out.print_lines(format_certificate(path, &facts, out.is_terminal()))?,
                _ => documents.push(certificate_to_json(path, &facts)),
            }
        }
    }
    match (mode, documents.as_slice()) {
        (Mode::Human, _) => {}
        (Mode::Json, [one]) => out.print_json(one)?,
        (Mode::Json, _) => out.print_json(&documents)?,
        _ => documents.iter().try_for_each(|document| out.print_json_line(document))?,
    }
    out.flush()
}

fn subject_alt_names(facts: &CertificateInfo) -> Vec<String> {
    let addresses = facts.addresses.iter().map(ToString::to_string);
    facts.dns.iter().chain(&facts.uris).cloned().chain(addresses).collect()
}

fn format_certificate(path: &Path, facts: &CertificateInfo, is_terminal: bool) -> String {
    let names = subject_alt_names(facts);
    let mut rows = vec![
        ("file", path.display().to_string()),
        ("subject", facts.subject.clone()),
        ("issuer", facts.issuer.clone()),
        ("serial", facts.serial.clone()),
        ("valid", format!("{} to {}", format_unix_seconds(facts.begins), format_unix_seconds(facts.ends))),
    ];
    rows.extend((!names.is_empty()).then(|| (if is_terminal { "hosts" } else { "for" }, names.join(", "))));
    rows.extend(facts.is_authority.then(|| ("authority", "yes".to_owned())));
    let shown = rows.iter().map(|(name, value)| format!("{name:<10}{}", value.escape_debug()));
    shown.collect::<Vec<_>>().join("\n")
}

fn certificate_to_json(path: &Path, facts: &CertificateInfo) -> Value {
    json!({
        "file": path.display().to_string(),
        "subject": facts.subject,
        "common_name": facts.common_name,
        "issuer": facts.issuer,
        "serial": facts.serial,
        "not_before": format_unix_seconds(facts.begins),
        "not_after": format_unix_seconds(facts.ends),
        "names": subject_alt_names(facts),
        "authority": facts.is_authority,
    })
}

/// Checks whether a member's name, which may be any text, is also usable as a host name.
fn is_valid_host_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.'))
}

/// Turns a name into a file name, replacing unsuitable characters with a dash.
fn sanitize_file_name(name: &str) -> String {
    let kept = |c: char| if c.is_alphanumeric() || matches!(c, '-' | '_' | '.' | '@') { c } else { '-' };
    name.chars().map(kept).collect::<String>().trim_start_matches('.').to_owned()
}

fn save_certificate_and_key(issued: &Issued, certificate: &Path, key: &Path) -> Result<(), CliError> {
    write_atomically(key, &issued.key, OWNER_ONLY)?;
    write_atomically(certificate, &issued.certificate, WORLD_READABLE)
}

/// Writes the file atomically, because a member may read it at any time.
fn write_atomically(path: &Path, text: &str, mode: u32) -> Result<(), CliError> {
    std::fs::create_dir_all(path.parent().unwrap_or(Path::new(".")))
        .and_then(|()| replace_file(path, &path.with_added_extension("new"), mode, text.as_bytes()))
        .map_err(|error| CliError::io(&path.display().to_string(), &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_is_sanitized_into_a_file_name() {
        let made = ["ann", "spiffe://a/b", "../x", "ü@x"].map(sanitize_file_name);
        assert_eq!(made, ["ann", "spiffe---a-b", "-x", "ü@x"]);
        assert!(is_valid_host_name("n1.example") && !is_valid_host_name("n 1") && !is_valid_host_name("ü"));
    }
}
