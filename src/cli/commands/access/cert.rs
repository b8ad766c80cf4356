//! `cert`: a simple CA in a directory of its own, for users who have none.
//!
//! Invariants: an existing CA is never replaced. A certificate and its key are replaced only for the same holder, one
//! after the other and each atomically. The replaced certificate is kept, so that it can be revoked. A private key is
//! readable only by its owner, and by the group that could read its predecessor.

use crate::args::{CA_VALIDITY, CertCommand, CertIssue, CertRevoke, CertShow};
use crate::client::quote;
use serde_json::{Value, json};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_dial::internal::replace_file;
use tenure_env::{Clock as _, Entropy as _, SystemClock, SystemEntropy};
use tenure_net::tls::{
    Authority, CLOCK_SKEW_ALLOWANCE, CertificateInfo, Holder, Issued, Validity, format_unix_seconds, parse_certificate,
    read_certificates,
};
use tenure_shell::atomic_file::follow_links;
use tenure_shell::exit::{CONDITION_FAILED, CliError};
use tenure_shell::output::{Mode, Printer};
use tenure_shell::session::print_note;

const WORLD_READABLE: u32 = 0o644;
const OWNER_ONLY: u32 = 0o600;
const DEFAULT_VALIDITY: Duration = Duration::from_secs(31_557_600);
/// Validity of the CRL. It is regenerated on each revocation, and servers also accept an outdated one.
const CRL_VALIDITY: Duration = Duration::from_secs(10 * 365 * 24 * 3_600);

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

fn read_certificate_info(certificate: &Path) -> Option<CertificateInfo> {
    parse_certificate(read_certificates(certificate).ok()?.first()?).ok()
}

/// Returns the directory with the certificates that this one has replaced.
fn find_predecessors_dir(certificate: &Path) -> PathBuf {
    certificate.with_file_name("replaced").join(certificate.file_stem().unwrap_or_default())
}

fn list_hosts(name: &str, named: Vec<String>) -> Vec<String> {
    let mut hosts: Vec<String> = named.iter().map(|host| host.trim().to_owned()).collect();
    hosts.extend(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
    hosts.extend(is_valid_host_name(name).then(|| name.to_owned()));
    hosts.sort();
    hosts.dedup();
    hosts
}

fn issue_certificate(args: &CertIssue) -> Result<(), CliError> {
    let (dir, name) = (&args.authority.dir, args.server.as_ref().or(args.client.as_ref()).map_or("", String::as_str));
    let file = sanitize_file_name(name);
    if file.eq_ignore_ascii_case("ca") {
        return Err(CliError::Usage("the name ca is reserved for the CA's own files; choose another name".to_owned()));
    }
    if args.init && !dir.join("ca.crt").exists() {
        create_ca(dir, None, CA_VALIDITY)?;
    }
    let authority = load_ca(dir)?;
    let (certificate, key) = (dir.join(format!("{file}.crt")), dir.join(format!("{file}.key")));
    let former = read_certificate_info(&certificate);
    let former_hosts = former.as_ref().map(subject_alt_names).unwrap_or_default();
    if let Some(former) = &former
        && (former.common_name.as_deref() != Some(name) || former_hosts.is_empty() != args.server.is_none())
    {
        let kind = if former_hosts.is_empty() { "client" } else { "server" };
        let problem =
            format!("{} is the certificate of another holder, the {kind} {}", certificate.display(), former.subject);
        return Err(CliError::new(CONDITION_FAILED, problem).with_hint("move it and its key away first".to_owned()));
    }
    let measure = |former: &CertificateInfo| Duration::from_secs(former.ends.abs_diff(former.begins));
    let former_lasts = former.as_ref().and_then(|former| measure(former).checked_sub(CLOCK_SKEW_ALLOWANCE));
    let validity = validity_from_now(args.lasts.or(former_lasts).unwrap_or(DEFAULT_VALIDITY));
    let hosts = list_hosts(name, if args.san.is_empty() { former_hosts.clone() } else { args.san.clone() });
    let holder =
        if args.server.is_some() { Holder::Server { name, hosts: &hosts } } else { Holder::Client { user: name } };
    let issued = authority.issue(holder, validity)?;
    if let Some(former) = &former {
        let copy = find_predecessors_dir(&certificate).join(format!("{}.crt", sanitize_file_name(&former.serial)));
        std::fs::create_dir_all(find_predecessors_dir(&certificate))
            .and_then(|()| std::fs::copy(&certificate, &copy))
            .map_err(|error| CliError::io(&copy.display().to_string(), &error))?;
        let until = format_unix_seconds(former.ends);
        print_note(&format!("the former certificate is valid until {until}, and is now {}", shell_quote_path(&copy)));
    }
    save_certificate_and_key(&issued, &certificate, &key)?;
    for host in former_hosts.iter().filter(|host| !hosts.contains(host)) {
        print_note(&format!("the new certificate is no longer valid for {host}"));
    }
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
    let mut files = args.files.clone();
    for file in &args.files {
        let issuer = read_certificate_info(file).map(|facts| facts.issuer);
        for earlier in std::fs::read_dir(find_predecessors_dir(file)).into_iter().flatten().flatten() {
            if read_certificate_info(&earlier.path()).is_some_and(|facts| Some(facts.issuer) == issuer) {
                print_note(&format!("also revoking {}, which it has replaced", earlier.path().display()));
                files.push(earlier.path());
            }
        }
    }
    let text = load_ca(dir)?.revoke(&files, former, validity_from_now(CRL_VALIDITY))?;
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

/// Writes the file atomically, because a member may read it at any time. A file that exists keeps its owner and
/// the permissions of its group, if we may set them.
fn write_atomically(path: &Path, text: &str, mode: u32) -> Result<(), CliError> {
    let path = &follow_links(path);
    let former = std::fs::metadata(path).ok();
    let keep_access = |former: std::fs::Metadata| {
        let permissions = std::fs::Permissions::from_mode(mode | former.mode() & 0o070);
        std::os::unix::fs::chown(path, Some(former.uid()), Some(former.gid()))
            .map_or(Ok(()), |()| std::fs::set_permissions(path, permissions))
    };
    std::fs::create_dir_all(path.parent().unwrap_or(Path::new(".")))
        .and_then(|()| replace_file(path, &path.with_added_extension("new"), mode, text.as_bytes()))
        .and_then(|()| former.map_or(Ok(()), keep_access))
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
