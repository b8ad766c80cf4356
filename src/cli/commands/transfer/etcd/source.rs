//! Determines the source's endpoints and login from flags, environment variables and URLs.

use crate::args::Import;
use crate::client::etcd::Login;
use crate::client::{Endpoint, check_credentials_allowed};
use percent_encoding::percent_decode_str;
use tenure_net::tls::ClientFiles;
use tenure_shell::exit::CliError;
use tenure_shell::session::credentials;

/// Returns the source's endpoints and login. A flag overrides a user in a URL. The URLs may name at most one user.
pub(super) fn resolve_endpoints_and_login(urls: &[String], args: &Import) -> Result<(Vec<Endpoint>, Login), CliError> {
    let mut endpoints = Vec::with_capacity(urls.len());
    let mut in_url: Option<String> = None;
    let files = ClientFiles {
        authorities: args.etcd_ca.clone(),
        certificate: args.etcd_cert.clone(),
        key: args.etcd_key.clone(),
    };
    for url in urls {
        let (url, user) = split_credentials_from_url(url.trim())?;
        endpoints.push(url);
        if let Some(user) = user {
            if in_url.as_ref().is_some_and(|known| *known != user) {
                return Err(CliError::Usage(
                    "the URLs in --from-etcd contain different users; use only one".to_owned(),
                ));
            }
            in_url = Some(user);
        }
    }
    let endpoints = Endpoint::parse_all(endpoints.iter().map(String::as_str), &files)?;
    let Some(user) = args.etcd_user.as_ref().map(|user| user.0.clone()).or(in_url) else {
        let message = "--etcd-password-file requires --etcd-user";
        return match args.etcd_password_file {
            Some(_) => Err(CliError::Usage(message.to_owned())),
            None => Ok((endpoints, Login::Nobody)),
        };
    };
    if user.contains(':') && args.etcd_password_file.is_some() {
        return Err(CliError::Usage("--etcd-password-file and a password are both given: use only one".to_owned()));
    }
    check_credentials_allowed(&endpoints, "--etcd-ca")?;
    let instead = "--etcd-password-file FILE, or as --etcd-user NAME:PASSWORD";
    let login = credentials::read_login(&user, args.etcd_password_file.as_deref(), instead)?;
    Ok((endpoints, Login::Password { name: login.name, password: login.password }))
}

/// Splits `NAME[:PASSWORD]` off a URL and returns both parts. Errors never contain credentials.
fn split_credentials_from_url(url: &str) -> Result<(String, Option<String>), CliError> {
    let (scheme, rest) = url.split_once("://").map_or(("", url), |(scheme, rest)| (scheme, rest));
    // The user part can only come before the first slash.
    let authority = rest.split('/').next().unwrap_or(rest);
    let Some((user, host)) = authority.rsplit_once('@') else { return Ok((url.to_owned(), None)) };
    let plain = |part: &str| {
        let decoded = percent_decode_str(part).decode_utf8();
        decoded.map(String::from).map_err(|_| CliError::Usage("the user in --from-etcd is not valid UTF-8".to_owned()))
    };
    let user = match user.split_once(':') {
        Some((name, password)) => {
            let name = plain(name)?;
            if name.contains(':') {
                return Err(CliError::Usage("a user name cannot contain a colon".to_owned()));
            }
            format!("{name}:{}", plain(password)?)
        }
        None => plain(user)?,
    };
    let rest = format!("{host}{}", &rest[authority.len()..]);
    Ok((if scheme.is_empty() { rest } else { format!("{scheme}://{rest}") }, Some(user)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_split_from_the_url() {
        let read = |url: &str| split_credentials_from_url(url).unwrap();
        let pair = |url: &str, user: Option<&str>| (url.to_owned(), user.map(str::to_owned));
        assert_eq!(read("http://h:1"), pair("http://h:1", None));
        assert_eq!(read("http://root:p%3Aw%40x@h:1"), pair("http://h:1", Some("root:p:w@x")));
        assert_eq!(read("root:a@b@h:1/"), pair("h:1/", Some("root:a@b")));
        assert_eq!(read("http://root@h"), pair("http://h", Some("root")));
        assert_eq!(read("http://h/@x"), pair("http://h/@x", None));
        for wrong in ["http://a%3Ab:canary@h", "http://root:%ffcanary@h"] {
            assert!(!split_credentials_from_url(wrong).unwrap_err().to_string().contains("canary"));
        }
    }
}
