//! `cert`: a simple CA in a directory of its own, for users who have none.
//!
//! Invariants: an existing CA is never replaced. A certificate and its key may be replaced, one after the other and
//! each atomically. Private keys are readable only by their owner.

use crate::cli::args::{AUTHORITY_LASTS, CertCommand, CertIssue, CertRevoke, CertShow};
use crate::cli::exit::{CONDITION_FAILED, CliError};
use crate::cli::output::{Mode, Out};
use crate::cli::session::note;
use crate::client::quote;
use crate::env::{Clock as _, Entropy as _, SystemClock, SystemEntropy};
use crate::net::tls::{About, Authority, Holder, Issued, TlsError, Validity, about, moment, read_certificates};
use serde_json::{Value, json};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

const FOR_ALL: u32 = 0o644;
const FOR_OWNER: u32 = 0o600;
/// Validity of the CRL. It is regenerated on each revocation, and servers also accept an outdated one.
const LIST_LASTS: Duration = Duration::from_secs(10 * 365 * 24 * 3_600);

impl From<TlsError> for CliError {
    fn from(error: TlsError) -> Self {
        Self::other(error.to_string())
    }
}

pub(in crate::cli) fn run(command: &CertCommand, mode: Mode, out: &mut Out) -> Result<(), CliError> {
    match command {
        CertCommand::Init(args) => init(&args.authority.dir, args.name.as_deref(), args.lasts),
        CertCommand::Issue(args) => issue(args),
        CertCommand::Revoke(args) => revoke(args),
        CertCommand::Show(args) => show(args, mode.among(Mode::BASIC)?, out),
    }
}

fn validity(lasts: Duration) -> Validity {
    Validity { now_ms: SystemClock::new().wall_ms(), lasts }
}

fn init(dir: &Path, name: Option<&str>, lasts: Duration) -> Result<(), CliError> {
    let (certificate, key) = (dir.join("ca.crt"), dir.join("ca.key"));
    if let Some(there) = [&certificate, &key].into_iter().find(|path| path.exists()) {
        let message = format!("{} is there already: what it has issued would count no more", there.display());
        return Err(CliError::Failed {
            message,
            hint: Some("name another --dir for a second authority".to_owned()),
            code: CONDITION_FAILED,
        });
    }
    // Two CAs with the same name are easily confused.
    let name = name.map_or_else(|| format!("Tenure CA {:08x}", SystemEntropy.next_u64() >> 32), str::to_owned);
    save(&Authority::found(&name, validity(lasts))?, &certificate, &key)?;
    let (typed, dir) = (typed(dir), dir.display());
    note(&format!(
        "{dir}/ca.crt is for every member and client; whoever has {dir}/ca.key can be anybody: keep it safe"
    ));
    note(&format!("next: tenure cert issue --dir {typed} --server n1 --san HOST, and --client USER"));
    Ok(())
}

/// Returns the path quoted for a shell.
fn typed(path: &Path) -> String {
    quote(path.as_os_str().as_encoded_bytes())
}

fn load(dir: &Path) -> Result<Authority, CliError> {
    let loaded = Authority::load(&dir.join("ca.crt"), &dir.join("ca.key"));
    loaded.map_err(|error| CliError::from(error).advised("`tenure cert init` makes an authority".to_owned()))
}

fn issue(args: &CertIssue) -> Result<(), CliError> {
    let (dir, validity) = (&args.authority.dir, validity(args.lasts));
    if args.init && !dir.join("ca.crt").exists() {
        init(dir, None, AUTHORITY_LASTS)?;
    }
    let authority = load(dir)?;
    let (name, issued) = match (&args.server, &args.client) {
        (Some(name), _) => {
            let mut hosts: Vec<String> = args.san.iter().map(|host| host.trim().to_owned()).collect();
            hosts.extend(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
            hosts.extend(Some(name.clone()).filter(|name| is_host(name)));
            hosts.sort();
            hosts.dedup();
            (name, authority.issue(Holder::Server { name, hosts: &hosts }, validity)?)
        }
        (None, Some(user)) => (user, authority.issue(Holder::Client { user }, validity)?),
        (None, None) => return Err(CliError::Usage("say --server NAME or --client USER".to_owned())),
    };
    let file = file_name(name);
    if file == "ca" {
        return Err(CliError::Usage("ca is the name of the authority's own files; choose another".to_owned()));
    }
    let (certificate, key) = (dir.join(format!("{file}.crt")), dir.join(format!("{file}.key")));
    save(&issued, &certificate, &key)?;
    let (certificate, key, ca) = (typed(&certificate), typed(&key), typed(&dir.join("ca.crt")));
    let use_it = match args.server {
        Some(_) => format!("tenure serve --tls-cert {certificate} --tls-key {key}"),
        None => format!("tenure --endpoints https://… --ca {ca} --cert {certificate} --key {key}"),
    };
    note(&format!("{certificate} and {key}: {use_it}"));
    Ok(())
}

fn revoke(args: &CertRevoke) -> Result<(), CliError> {
    let dir = &args.authority.dir;
    let list = dir.join("ca.crl");
    let former = Some(list.as_path()).filter(|list| list.exists());
    let text = load(dir)?.revoke(&args.files, former, validity(LIST_LASTS))?;
    write(&list, &text, FOR_ALL)?;
    note(&format!(
        "{}: members that have it as --tls-client-crl let those in no more, within a second",
        list.display()
    ));
    Ok(())
}

fn show(args: &CertShow, mode: Mode, out: &mut Out) -> Result<(), CliError> {
    let mut documents = Vec::new();
    for path in &args.files {
        for certificate in read_certificates(path)? {
            let facts = about(&certificate).map_err(|why| CliError::other(format!("{}: {why}", path.display())))?;
            match mode {
                Mode::Human => out.lines(lines(path, &facts))?,
                _ => documents.push(document(path, &facts)),
            }
        }
    }
    match (mode, documents.as_slice()) {
        (Mode::Human, _) => {}
        (Mode::Json, [one]) => out.json(one)?,
        (Mode::Json, _) => out.json(&documents)?,
        _ => documents.iter().try_for_each(|document| out.json_line(document))?,
    }
    out.flush()
}

fn names(facts: &About) -> Vec<String> {
    let addresses = facts.addresses.iter().map(ToString::to_string);
    facts.dns.iter().chain(&facts.uris).cloned().chain(addresses).collect()
}

fn lines(path: &Path, facts: &About) -> String {
    let names = names(facts);
    let mut rows = vec![
        ("file", path.display().to_string()),
        ("subject", facts.subject.clone()),
        ("issuer", facts.issuer.clone()),
        ("serial", facts.serial.clone()),
        ("valid", format!("{} to {}", moment(facts.begins), moment(facts.ends))),
    ];
    rows.extend((!names.is_empty()).then(|| ("for", names.join(", "))));
    rows.extend(facts.is_authority.then(|| ("authority", "yes".to_owned())));
    let shown = rows.iter().map(|(name, value)| format!("{name:<10}{}", value.escape_debug()));
    shown.collect::<Vec<_>>().join("\n")
}

fn document(path: &Path, facts: &About) -> Value {
    json!({
        "file": path.display().to_string(),
        "subject": facts.subject,
        "common_name": facts.common_name,
        "issuer": facts.issuer,
        "serial": facts.serial,
        "not_before": moment(facts.begins),
        "not_after": moment(facts.ends),
        "names": names(facts),
        "authority": facts.is_authority,
    })
}

/// Checks whether a member's name, which may be any text, is also usable as a host name.
fn is_host(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.'))
}

/// Turns a name into a file name, replacing unsuitable characters with a dash.
fn file_name(name: &str) -> String {
    let kept = |c: char| if c.is_alphanumeric() || matches!(c, '-' | '_' | '.' | '@') { c } else { '-' };
    name.chars().map(kept).collect::<String>().trim_start_matches('.').to_owned()
}

fn save(issued: &Issued, certificate: &Path, key: &Path) -> Result<(), CliError> {
    write(key, &issued.key, FOR_OWNER)?;
    write(certificate, &issued.certificate, FOR_ALL)
}

/// Writes the file atomically, because a member may read it at any time.
fn write(path: &Path, text: &str, mode: u32) -> Result<(), CliError> {
    let written = || {
        if let Some(dir) = path.parent() {
            std::fs::create_dir_all(dir)?;
        }
        let mut new: PathBuf = path.to_owned();
        new.as_mut_os_string().push(".new");
        let mut file = std::fs::File::options().write(true).create(true).truncate(true).mode(mode).open(&new)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&new, path)
    };
    written().map_err(|error: std::io::Error| CliError::io(&path.display().to_string(), &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_makes_a_file() {
        let made = ["ann", "spiffe://a/b", "../x", "ü@x"].map(file_name);
        assert_eq!(made, ["ann", "spiffe---a-b", "-x", "ü@x"]);
        assert!(is_host("n1.example") && !is_host("n 1") && !is_host("ü"));
    }
}
