//! Opens an S3 bucket with the settings that the `aws` command would use: variables first, then the profile.

use super::backend::{Backend, Client, build_retry_config};
use super::credentials::{
    CachedCredentials, CredentialSource, Expiring, call_token_service, check_printable, parse_json, read_file,
    require_string_field, run_program,
};
use super::http::{Connector, check_endpoint, check_url, read_env_var};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, Checksum};
use object_store::client::HttpClient;
use std::collections::BTreeMap;

pub(super) fn open(bucket: &str) -> Result<Backend, String> {
    let profile = Profile::load()?;
    let connector = Connector::new("AWS_CA_BUNDLE", profile.get("ca_bundle"))?;
    let mut builder = AmazonS3Builder::from_env().with_bucket_name(bucket).with_retry(build_retry_config());
    // Not every store supports bulk delete, and it hides which objects are under retention.
    builder = builder.with_config(Key::DisableBulkDelete, "true").with_http_connector(connector.clone());
    let region =
        read_setting(&builder, Key::Region).or_else(|| profile.get("region")).unwrap_or_else(|| "us-east-1".to_owned());
    let own_endpoint = read_setting(&builder, Key::S3Endpoint)
        .or_else(|| read_setting(&builder, Key::Endpoint))
        .or_else(|| profile.get("endpoint_url"));
    let endpoint = own_endpoint.clone().unwrap_or_else(|| format!("https://s3.{region}.amazonaws.com"));
    // The library would treat an empty variable as an endpoint.
    let has_variable = [Key::S3Endpoint, Key::Endpoint].iter().any(|key| builder.get_config_value(key).is_some());
    if own_endpoint.is_some() || has_variable {
        builder = builder.with_config(Key::S3Endpoint, &endpoint);
    }
    builder = builder
        .with_region(check_printable(region, "the region")?)
        .with_allow_http(check_endpoint(&endpoint, "AWS_ALLOW_HTTP")?);
    let builder = add_credentials(builder, &profile, &connector)?;

    let plain = builder.clone().build().map_err(|error| tenure_net::root_cause(&error))?;
    if builder.get_config_value(&Key::Checksum).is_some() {
        return Ok(Backend::new(Client::for_bucket(plain), &endpoint));
    }
    let checked =
        builder.with_credentials(plain.credentials().clone()).with_checksum_algorithm(Checksum::SHA256).build();
    let mut clients = [checked.map_err(|error| error.to_string())?, plain].map(Client::for_bucket);
    let wish = read_env_var("AWS_REQUEST_CHECKSUM_CALCULATION").or_else(|| profile.get("request_checksum_calculation"));
    if wish.is_some_and(|wish| wish.eq_ignore_ascii_case("when_required")) {
        clients.reverse();
    }
    let [client, fallback] = clients;
    Ok(Backend { fallback: Some(fallback), ..Backend::new(client, &endpoint) })
}

fn read_setting(builder: &AmazonS3Builder, key: Key) -> Option<String> {
    builder.get_config_value(&key).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Adds the credential sources that the library lacks. It handles web identities, most containers and the machine's
/// role itself.
fn add_credentials(
    mut builder: AmazonS3Builder,
    profile: &Profile,
    connector: &Connector,
) -> Result<AmazonS3Builder, String> {
    for key in [Key::AccessKeyId, Key::SecretAccessKey, Key::Token] {
        if let Some(value) = read_setting(&builder, key) {
            let value =
                if key == Key::SecretAccessKey { value } else { check_printable(value, &key.as_ref().to_uppercase())? };
            builder = builder.with_config(key, value);
        }
    }
    read_setting(&builder, Key::StsEndpoint).map_or(Ok(()), |url| check_url(&url))?;
    let is_set = |key| read_setting(&builder, key).is_some();
    if is_set(Key::AccessKeyId) || is_set(Key::WebIdentityTokenFile) {
        return Ok(builder);
    }
    if let (Some(file), Some(role)) = (profile.get("web_identity_token_file"), profile.get("role_arn")) {
        return Ok(builder.with_config(Key::WebIdentityTokenFile, file).with_config(Key::RoleArn, role));
    }
    let container = read_setting(&builder, Key::ContainerCredentialsFullUri)
        .filter(|_| !is_set(Key::ContainerAuthorizationTokenFile) && !is_set(Key::ContainerCredentialsRelativeUri));
    let origin =
        if ["role_arn", "sso_session", "sso_start_url", "login_session"].iter().any(|key| profile.get(key).is_some()) {
            CredentialOrigin::AwsCommand(profile.name.clone())
        } else if profile.get("aws_access_key_id").is_some() {
            CredentialOrigin::Profile
        } else if let Some(line) = profile.get("credential_process") {
            CredentialOrigin::Process(line)
        } else if let Some(url) = container {
            CredentialOrigin::Container(connector.build_token_client()?, url)
        } else if profile.name != DEFAULT_PROFILE && profile.settings.is_empty() {
            return Err(format!(
                "AWS_PROFILE names {}, which is neither in the config file nor in the credentials file",
                profile.name
            ));
        } else {
            return Ok(builder);
        };
    Ok(builder.with_credentials(CachedCredentials::new(origin)))
}

enum CredentialOrigin {
    Profile,
    Process(String),
    /// Single sign-on and chains of roles are left to Amazon's own command.
    AwsCommand(String),
    Container(HttpClient, String),
}

impl CredentialSource for CredentialOrigin {
    type Credential = AwsCredential;

    async fn fetch(&self, _now_ms: u64) -> Result<Expiring<AwsCredential>, String> {
        let text = match self {
            Self::Profile => return Ok(Expiring { credential: Profile::load()?.read_keys()?, expiry_ms: None }),
            Self::Process(line) => run_program("the profile's credential_process", "/bin/sh", &["-c", line]).await?,
            Self::AwsCommand(profile) => {
                run_program("the aws command", "aws", &["configure", "export-credentials", "--profile", profile])
                    .await?
            }
            Self::Container(client, url) => {
                let token = read_env_var("AWS_CONTAINER_AUTHORIZATION_TOKEN");
                let header = token.as_deref().map(|token| ("authorization", token));
                call_token_service(client, url, header.as_slice(), String::new()).await?
            }
        };
        let json = parse_json(&text, "the credentials response")?;
        let token = require_string_field(&json, "SessionToken").or_else(|_| require_string_field(&json, "Token")).ok();
        let credential = build_credential(
            require_string_field(&json, "AccessKeyId")?,
            require_string_field(&json, "SecretAccessKey")?,
            token,
        )?;
        Ok(Expiring { credential, expiry_ms: json["Expiration"].as_str().and_then(tenure_env::parse_timestamp) })
    }
}

fn build_credential(key_id: String, secret_key: String, token: Option<String>) -> Result<AwsCredential, String> {
    let token = token.map(|token| check_printable(token, "the session token")).transpose()?;
    Ok(AwsCredential { key_id: check_printable(key_id, "the access key id")?, secret_key, token })
}

const DEFAULT_PROFILE: &str = "default";

struct Profile {
    name: String,
    settings: BTreeMap<String, String>,
}

impl Profile {
    fn load() -> Result<Self, String> {
        let name = read_env_var("AWS_PROFILE").or_else(|| read_env_var("AWS_DEFAULT_PROFILE"));
        let load = |variable, file| {
            let path = read_env_var(variable).or_else(|| Some(format!("{}/.aws/{file}", read_env_var("HOME")?)));
            path.filter(|path| std::path::Path::new(path).is_file()).map_or(Ok(String::new()), |path| read_file(&path))
        };
        let (config, credentials) =
            (load("AWS_CONFIG_FILE", "config")?, load("AWS_SHARED_CREDENTIALS_FILE", "credentials")?);
        Ok(Self::parse(name.as_deref().unwrap_or(DEFAULT_PROFILE), &config, &credentials))
    }

    fn parse(name: &str, config: &str, credentials: &str) -> Self {
        let mut settings = parse_section(config, &[name]);
        settings.extend(parse_section(config, &["profile", name]));
        if let Some(services) = settings.get("services").cloned() {
            settings.extend(parse_section(config, &["services", &services]));
        }
        settings.extend(parse_section(credentials, &[name]));
        Self { name: name.to_owned(), settings }
    }

    /// Returns a setting. An S3-specific value overrides the general one.
    fn get(&self, key: &str) -> Option<String> {
        self.settings.get(&format!("s3.{key}")).or_else(|| self.settings.get(key)).cloned()
    }

    fn read_keys(&self) -> Result<AwsCredential, String> {
        let require = |key| self.get(key).ok_or_else(|| format!("the profile {} has no {key}", self.name));
        build_credential(
            require("aws_access_key_id")?,
            require("aws_secret_access_key")?,
            self.get("aws_session_token"),
        )
    }
}

/// Parses one section. Unlike other INI files, Amazon's can nest: an indented `b = 1` below `a =` is returned as `a.b`.
fn parse_section(text: &str, title: &[&str]) -> BTreeMap<String, String> {
    let (mut settings, mut is_inside, mut parent) = (BTreeMap::new(), false, None);
    for line in text.lines().filter(|line| !line.trim_start().starts_with(['#', ';'])) {
        if let Some((found, _)) = line.trim_start().strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            (is_inside, parent) = (found.split_whitespace().eq(title.iter().copied()), None);
        } else if let Some((key, value)) = line.split_once('=').filter(|_| is_inside) {
            let (key, value) = (key.trim().to_ascii_lowercase(), value.trim());
            parent = parent.filter(|_| line.starts_with([' ', '\t']));
            if value.is_empty() {
                parent = Some(key);
            } else {
                settings
                    .insert(parent.as_ref().map_or(key.clone(), |parent| format!("{parent}.{key}")), value.to_owned());
            }
        }
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profile_reads_only_its_own_sections_and_prefers_the_s3_endpoint() {
        let config = "[default]\r\nregion = one\r\n[profile b] ; note\nservices = own\n# region = two\nendpoint_url = x\n\
                      [services own]\ns3 =\n  endpoint_url = y\nsts =\n  endpoint_url = z\n";
        let profile =
            Profile::parse("b", config, "[b]\nAWS_ACCESS_KEY_ID=id\naws_secret_access_key = a=b\n[c]\nregion=3");
        assert_eq!((profile.get("region"), profile.get("endpoint_url").as_deref()), (None, Some("y")));
        assert_eq!(profile.read_keys().unwrap().secret_key, "a=b");
        assert_eq!(Profile::parse("default", config, "").get("region").as_deref(), Some("one"));
    }
}
