//! Opens a bucket of Google Cloud Storage with the settings that Google's tools would use.

use super::backend::{Backend, Client, build_retry_config};
use super::credentials::{
    CachedCredentials, CredentialSource, Expiring, call_token_service, check_printable, parse_json, read_file,
    require_string_field, run_program,
};
use super::http::{Connector, check_endpoint, read_env_var};
use object_store::ClientConfigKey;
use object_store::client::HttpClient;
use object_store::gcp::{GcpCredential, GoogleCloudStorageBuilder, GoogleConfigKey as Key};
use serde_json::{Value, json};

const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";

pub(super) fn open(bucket: &str) -> Result<Backend, String> {
    let connector = Connector::new("CLOUDSDK_CORE_CUSTOM_CA_CERTS_FILE", None)?;
    let mut builder = GoogleCloudStorageBuilder::from_env().with_bucket_name(bucket).with_retry(build_retry_config());
    let emulator = read_env_var("STORAGE_EMULATOR_HOST")
        .map(|host| if host.contains("://") { host } else { format!("http://{host}") });
    let endpoint = read_env_var("GOOGLE_BASE_URL")
        .or_else(|| read_env_var("CLOUDSDK_API_ENDPOINT_OVERRIDES_STORAGE"))
        .or(emulator.clone());
    if let Some(endpoint) = &endpoint {
        let allows_http = check_endpoint(endpoint, "GOOGLE_ALLOW_HTTP")?;
        builder = builder.with_config(Key::BaseUrl, endpoint.trim_end_matches('/').trim_end_matches("/storage/v1"));
        builder = builder.with_config(Key::Client(ClientConfigKey::AllowHttp), allows_http.to_string());
    }
    let has_own = [Key::ServiceAccount, Key::ServiceAccountKey, Key::BearerToken]
        .iter()
        .any(|key| builder.get_config_value(key).is_some());
    if !has_own {
        builder = add_credentials(builder, &connector, emulator.is_some())?;
    }
    let store = builder.with_http_connector(connector).build().map_err(|error| error.to_string())?;
    Ok(Backend::new(Client::for_bucket(store), endpoint.as_deref().unwrap_or("https://storage.googleapis.com")))
}

/// Adds the credential sources that the library lacks. It handles service account keys, user logins, and the identity
/// of a machine or GKE pod itself.
fn add_credentials(
    builder: GoogleCloudStorageBuilder,
    connector: &Connector,
    is_emulator: bool,
) -> Result<GoogleCloudStorageBuilder, String> {
    let variable = "CLOUDSDK_AUTH_ACCESS_TOKEN";
    if let Some(token) = read_env_var(variable) {
        return Ok(builder.with_config(Key::BearerToken, check_printable(token, variable)?));
    }
    let Some(path) = find_credentials_file() else {
        return Ok(if is_emulator { builder.with_skip_signature(true) } else { builder });
    };
    let settings = parse_json(&read_file(&path)?, &path)?;
    let source = &settings["credential_source"];
    let is_readable = source["environment_id"].is_null() && (source["file"].is_string() || source["url"].is_string());
    let origin = match settings["type"].as_str() {
        Some("service_account" | "authorized_user") | None => return Ok(builder.with_application_credentials(path)),
        Some("external_account") if is_readable => {
            CredentialOrigin::Federation(Federation { client: connector.build_token_client()?, settings })
        }
        Some(_) => CredentialOrigin::Gcloud(path),
    };
    Ok(builder.with_credentials(CachedCredentials::new(origin)))
}

fn find_credentials_file() -> Option<String> {
    let named = read_env_var("GOOGLE_APPLICATION_CREDENTIALS")
        .or_else(|| read_env_var("CLOUDSDK_AUTH_CREDENTIAL_FILE_OVERRIDE"));
    named.or_else(|| {
        let dir =
            read_env_var("CLOUDSDK_CONFIG").or_else(|| Some(format!("{}/.config/gcloud", read_env_var("HOME")?)))?;
        Some(format!("{dir}/application_default_credentials.json")).filter(|path| std::path::Path::new(path).is_file())
    })
}

enum CredentialOrigin {
    Federation(Federation),
    /// Rarer kinds of credentials files are left to Google's own command.
    Gcloud(String),
}

impl CredentialSource for CredentialOrigin {
    type Credential = GcpCredential;

    async fn fetch(&self, now_ms: u64) -> Result<Expiring<GcpCredential>, String> {
        let Expiring { credential: token, expiry_ms } = match self {
            Self::Federation(federation) => federation.fetch_token(now_ms).await?,
            Self::Gcloud(path) => {
                let file = format!("GOOGLE_APPLICATION_CREDENTIALS={path}");
                let arguments = [&file, "gcloud", "auth", "application-default", "print-access-token"];
                Expiring { credential: run_program("the gcloud command", "env", &arguments).await?, expiry_ms: None }
            }
        };
        Ok(Expiring { credential: GcpCredential { bearer: check_printable(token, "the access token")? }, expiry_ms })
    }
}

/// Workload identity federation: exchanges the workload's own token for one of Google's.
struct Federation {
    client: HttpClient,
    settings: Value,
}

impl Federation {
    async fn fetch_token(&self, now_ms: u64) -> Result<Expiring<String>, String> {
        let form = self.build_token_exchange_form(&self.read_subject_token().await?)?;
        let headers = [("content-type", "application/x-www-form-urlencoded")];
        let answer = self.post(&require_string_field(&self.settings, "token_url")?, &headers, form).await?;
        let token = require_string_field(&answer, "access_token")?;
        let Some(url) = self.settings["service_account_impersonation_url"].as_str() else {
            let expiry_ms = answer["expires_in"].as_u64().map(|secs| now_ms.saturating_add(secs.saturating_mul(1000)));
            return Ok(Expiring { credential: token, expiry_ms });
        };
        let bearer = format!("Bearer {token}");
        let headers = [("content-type", "application/json"), ("authorization", &bearer)];
        let answer = self.post(url, &headers, json!({ "scope": [SCOPE] }).to_string()).await?;
        let expiry_ms = answer["expireTime"].as_str().and_then(tenure_env::parse_timestamp);
        Ok(Expiring { credential: require_string_field(&answer, "accessToken")?, expiry_ms })
    }

    async fn post(&self, url: &str, headers: &[(&str, &str)], body: String) -> Result<Value, String> {
        parse_json(&call_token_service(&self.client, url, headers, body).await?, "the token service's response")
    }

    fn build_token_exchange_form(&self, subject_token: &str) -> Result<String, String> {
        let mut form = url::form_urlencoded::Serializer::new(String::new());
        form.extend_pairs([
            ("grant_type", "urn:ietf:params:oauth:grant-type:token-exchange"),
            ("requested_token_type", "urn:ietf:params:oauth:token-type:access_token"),
            ("scope", SCOPE),
            ("audience", &require_string_field(&self.settings, "audience")?),
            ("subject_token_type", &require_string_field(&self.settings, "subject_token_type")?),
            ("subject_token", subject_token),
        ]);
        if let Some(project) = self.settings["workforce_pool_user_project"].as_str() {
            form.append_pair("options", &json!({ "userProject": project }).to_string());
        }
        Ok(form.finish())
    }

    async fn read_subject_token(&self) -> Result<String, String> {
        let source = &self.settings["credential_source"];
        let text = if let Some(file) = source["file"].as_str() {
            read_file(file)?
        } else {
            let headers = source["headers"].as_object().into_iter().flatten();
            let headers: Vec<_> = headers.filter_map(|(name, value)| Some((name.as_str(), value.as_str()?))).collect();
            call_token_service(&self.client, &require_string_field(source, "url")?, &headers, String::new()).await?
        };
        if source["format"]["type"] != "json" {
            return Ok(text);
        }
        require_string_field(
            &parse_json(&text, "the workload's token")?,
            &require_string_field(&source["format"], "subject_token_field_name")?,
        )
    }
}
