//! Opens a container of Azure Blob Storage with the settings that the `az` command would use.

use super::backend::{Backend, Client, build_retry_config};
use super::credentials::check_printable;
use super::http::{Connector, check_endpoint, read_env_var};
use object_store::azure::{AzureConfigKey as Key, MicrosoftAzureBuilder};

/// The environment variables that `az` reads but the library does not.
const VARIABLES: [(Key, &str); 3] = [
    (Key::AccountName, "AZURE_STORAGE_ACCOUNT"),
    (Key::AccessKey, "AZURE_STORAGE_KEY"),
    (Key::Endpoint, "AZURE_STORAGE_SERVICE_ENDPOINT"),
];

pub(super) fn open(container: &str) -> Result<Backend, String> {
    let mut builder = MicrosoftAzureBuilder::from_env().with_container_name(container).with_retry(build_retry_config());
    let connection = read_env_var("AZURE_STORAGE_CONNECTION_STRING").unwrap_or_default();
    let variables = VARIABLES.into_iter().filter_map(|(key, name)| Some((key, read_env_var(name)?)));
    // Settings for another account must not be mixed into the one that the library's own variable names.
    let account = builder.get_config_value(&Key::AccountName);
    for settings in [parse_connection_string(&connection), variables.collect()] {
        let is_for_another = settings
            .iter()
            .any(|(key, name)| *key == Key::AccountName && account.as_ref().is_some_and(|own| own != name));
        if is_for_another {
            continue;
        }
        for (key, value) in settings {
            if builder.get_config_value(&key).is_none() {
                builder = builder.with_config(key, value);
            }
        }
    }
    if find_connection_field(&connection, "UseDevelopmentStorage")
        .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    {
        builder = builder.with_use_emulator(true);
    }
    if read_env_var("AZURE_STORAGE_AUTH_MODE").is_some_and(|mode| mode == "login") {
        builder = builder.with_use_azure_cli(true);
    }
    let account =
        builder.get_config_value(&Key::AccountName).map(|name| check_printable(name, "the account")).transpose()?;
    let endpoint = builder
        .get_config_value(&Key::Endpoint)
        .or_else(|| Some(format!("https://{}.blob.core.windows.net", account.as_ref()?)));
    if let Some(endpoint) = &endpoint {
        builder = builder.with_allow_http(check_endpoint(endpoint, "AZURE_ALLOW_HTTP")?);
        // Only a shared key signs the account name, so a SAS token works without one.
        if account.is_none() && builder.get_config_value(&Key::SasKey).is_some() {
            builder = builder.with_account("");
        }
    }
    let hint = if account.is_none() { ": set AZURE_STORAGE_ACCOUNT or AZURE_STORAGE_CONNECTION_STRING" } else { "" };
    let store = builder.with_http_connector(Connector::new("REQUESTS_CA_BUNDLE", None)?).build();
    Ok(Backend::new(
        Client::for_bucket(store.map_err(|error| format!("{error}{hint}"))?),
        &endpoint.unwrap_or_default(),
    ))
}

fn find_connection_field<'a>(connection: &'a str, name: &str) -> Option<&'a str> {
    let mut fields = connection.split(';').filter_map(|field| field.split_once('='));
    fields.find(|(found, _)| found.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

fn parse_connection_string(connection: &str) -> Vec<(Key, String)> {
    let find = |name| find_connection_field(connection, name).map(str::to_owned);
    let scheme = find_connection_field(connection, "DefaultEndpointsProtocol").unwrap_or("https");
    let endpoint = find("BlobEndpoint")
        .or_else(|| Some(format!("{scheme}://{}.blob.{}", find("AccountName")?, find("EndpointSuffix")?)));
    let settings = [
        (Key::AccountName, find("AccountName")),
        (Key::AccessKey, find("AccountKey")),
        (Key::SasKey, find("SharedAccessSignature")),
        (Key::Endpoint, endpoint),
    ];
    settings.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_string_names_account_key_and_endpoint() {
        let found = parse_connection_string("AccountName=a;accountkey=aw==;EndpointSuffix=example.test;");
        let expected =
            [(Key::AccountName, "a"), (Key::AccessKey, "aw=="), (Key::Endpoint, "https://a.blob.example.test")];
        assert_eq!(found, expected.map(|(key, value)| (key, value.to_owned())));
    }
}
