//! Finds probable typos in a schema. JSON Schema ignores what it does not know, so a mistyped rule checks nothing.
//!
//! This module must not know any stored value.

use super::findings::shorten;
use jsonschema::Draft;
use serde_json::Value;
use std::collections::BTreeSet;
use tenure_model::key::spelling::find_closest_name;

const KEYWORDS: &str = "$comment $defs $ref additionalProperties allOf anyOf const default definitions dependentRequired \
    deprecated description enum example examples exclusiveMaximum exclusiveMinimum format items maxItems maxLength maximum \
    minItems minLength minimum multipleOf oneOf pattern patternProperties properties readOnly required title type \
    uniqueItems writeOnly";
const FORMATS: &str = "date date-time duration email hostname ipv4 ipv6 iri regex time uri uuid";

pub(super) fn find_typos(schema: &Value, warnings: &mut BTreeSet<String>) {
    let drafts = [Draft::Draft202012, Draft::Draft7];
    for (keyword, value) in schema.as_object().into_iter().flatten() {
        if drafts.iter().any(|draft| draft.is_known_keyword(keyword)) || keyword.starts_with("x-") {
            continue;
        }
        let advice = match find_closest_name(keyword, KEYWORDS.split(' ')) {
            Some(close) if close != keyword => format!("Did you mean {close}?"),
            None if value.get("type").is_some() => "Does it belong in \"properties\"?".to_owned(),
            _ => continue,
        };
        warnings.insert(format!("{} is not a keyword, and is ignored. {advice}", shorten(keyword)));
    }
    // Generators use formats of their own, such as `uuid4` and `cuid`, which are no typos.
    if let Some(format) = schema["format"].as_str().filter(|format| !format.contains("id"))
        && let Some(close) = find_closest_name(format, FORMATS.split(' ')).filter(|close| *close != format)
    {
        warnings.insert(format!("the format {format} is not known, and is ignored. Did you mean {close}?"));
    }
    Draft::Draft202012.subresources_of(schema).for_each(|inner| find_typos(inner, warnings));
}
