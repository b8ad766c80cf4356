//! Serves the OpenAPI document that is embedded in the binary.

use super::{BASIC_PARAMS, text_response};
use crate::call::{Call, Outcome};

const YAML: &str = include_str!("../../../../openapi.yaml");

/// `tests/generated` generates this from the YAML, so that the server needs no YAML parser.
const JSON: &str = include_str!("../../../support/generated/openapi.json");

pub(crate) async fn serve_yaml(call: &mut Call) -> Outcome {
    call.parse_query(&BASIC_PARAMS)?;
    Ok(text_response(hyper::StatusCode::OK, "application/yaml", YAML))
}

pub(crate) async fn serve_json(call: &mut Call) -> Outcome {
    call.parse_query(&BASIC_PARAMS)?;
    Ok(text_response(hyper::StatusCode::OK, "application/json", JSON))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn embedded_openapi_document_is_valid_json() {
        let document: serde_json::Value = serde_json::from_str(JSON).unwrap();
        assert!(document["openapi"].as_str().unwrap().starts_with("3.1"));
    }
}
