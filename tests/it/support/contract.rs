//! Validates responses against openapi.yaml: finds a response's operation, and checks that its status, headers, content
//! type and body match the document.
//!
//! It is strict on purpose: an undocumented status, header or content type is an error. It knows nothing about the
//! server's code.

use jsonschema::{Draft, Validator};
use parking_lot::Mutex;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

/// Standard HTTP headers, which the document does not list.
const STANDARD_HTTP_HEADERS: &[&str] =
    &["content-type", "content-length", "date", "connection", "transfer-encoding", "vary"];
const METHODS: &[&str] = &["get", "head", "put", "patch", "post", "delete", "options", "trace"];

/// The document, parsed once for all tests.
pub(crate) static CONTRACT: LazyLock<Contract> =
    LazyLock::new(|| Contract::parse(include_str!("../../../openapi.yaml")));

#[derive(Debug)]
pub(crate) struct Contract {
    document: Value,
    /// Compiled schemas, by their text.
    validators: Mutex<BTreeMap<String, Arc<Validator>>>,
    pub(crate) operations: Vec<Operation>,
}

#[derive(Debug)]
pub(crate) struct Operation {
    pub(crate) id: String,
    /// The HTTP method, in upper case.
    pub(crate) method: String,
    pub(crate) path: String,
    pub(crate) curl_examples: Vec<String>,
    /// The parameters of the path and of the operation, with their top-level `$ref`s resolved.
    pub(crate) parameters: Vec<Value>,
    pub(crate) request_content: BTreeMap<String, Value>,
    pub(crate) responses: BTreeMap<u16, Value>,
}

/// An HTTP response from the server.
#[derive(Debug, Clone)]
pub(crate) struct HttpResponse {
    pub(crate) status: u16,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
}

impl HttpResponse {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    /// Returns the content type without its parameters.
    pub(crate) fn media_type(&self) -> Option<&str> {
        Some(self.header("content-type")?.split(';').next()?.trim())
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or(Value::Null)
    }

    pub(crate) fn error_code(&self) -> Option<String> {
        Some(self.json().get("code")?.as_str()?.to_owned())
    }
}

/// Returns the schema of a media type together with its `x-tenure-refinements`, which client generators do not read.
pub(crate) fn build_refined_schema(media_type: &Value) -> Value {
    let refinements = media_type["x-tenure-refinements"].as_array().into_iter().flatten();
    let parts: Vec<&Value> = media_type.get("schema").into_iter().chain(refinements).collect();
    if parts.is_empty() { json!({}) } else { json!({ "allOf": parts }) }
}

impl Contract {
    pub(crate) fn parse(text: &str) -> Self {
        let document: Value = serde_saphyr::from_str(text).expect("openapi.yaml is YAML");
        let mut contract = Self { document, validators: Mutex::default(), operations: Vec::new() };
        let paths = contract.document["paths"].as_object().expect("paths").clone();
        for (path, item) in &paths {
            let shared = item.get("parameters");
            for method in METHODS {
                if let Some(operation) = item.get(*method) {
                    let operation = contract.parse_operation(path, method, shared, operation);
                    contract.operations.push(operation);
                }
            }
        }
        contract
    }

    fn parse_operation(&self, path: &str, method: &str, shared: Option<&Value>, operation: &Value) -> Operation {
        let text =
            |name: &str| operation[name].as_str().unwrap_or_else(|| panic!("{method} {path} has no {name}")).to_owned();
        let lists = [shared, operation.get("parameters")].into_iter().flatten();
        let content = |holder: &Value| -> BTreeMap<String, Value> {
            let content = holder.get("content").and_then(Value::as_object).cloned().unwrap_or_default();
            content.into_iter().collect()
        };
        let responses = operation["responses"].as_object().expect("responses");
        Operation {
            id: text("operationId"),
            method: method.to_uppercase(),
            path: path.to_owned(),
            curl_examples: text("x-curl").lines().map(str::to_owned).collect(),
            parameters: lists
                .flat_map(|list| list.as_array().expect("a list"))
                .map(|p| self.resolve_ref(p).clone())
                .collect(),
            request_content: operation.get("requestBody").map(content).unwrap_or_default(),
            responses: responses
                .iter()
                .map(|(status, response)| (status.parse().expect("a status"), self.resolve_ref(response).clone()))
                .collect(),
        }
    }

    /// Returns the target of a `$ref`, or else the value itself.
    pub(crate) fn resolve_ref<'a>(&'a self, value: &'a Value) -> &'a Value {
        match value.get("$ref").and_then(Value::as_str) {
            Some(target) if value.as_object().is_some_and(|members| members.len() == 1) => {
                let pointer = target.trim_start_matches('#');
                self.document.pointer(pointer).unwrap_or_else(|| panic!("{target} leads nowhere"))
            }
            _ => value,
        }
    }

    /// Compiles a schema whose references lead into our components. That is slow, so each is compiled once.
    pub(crate) fn compile_validator(&self, schema: &Value) -> Arc<Validator> {
        let compile = || {
            let mut schemas = Map::new();
            self.collect_referenced_schemas(schema, &mut schemas);
            let rooted = json!({ "allOf": [schema], "components": { "schemas": schemas } });
            let options = jsonschema::options().with_draft(Draft::Draft202012).offline();
            Arc::new(options.build(&rooted).unwrap_or_else(|error| panic!("not a schema: {error}\n{schema}")))
        };
        Arc::clone(self.validators.lock().entry(schema.to_string()).or_insert_with(compile))
    }

    /// Adds the named schemas that `value` refers to, directly or through others.
    fn collect_referenced_schemas(&self, value: &Value, found: &mut Map<String, Value>) {
        match value {
            Value::Array(items) => items.iter().for_each(|item| self.collect_referenced_schemas(item, found)),
            Value::Object(members) => {
                members.values().for_each(|member| self.collect_referenced_schemas(member, found))
            }
            Value::String(text) => {
                let name = text.strip_prefix("#/components/schemas/").and_then(|path| path.split('/').next());
                if let Some(name) = name.filter(|name| !found.contains_key(*name)) {
                    found.insert(name.to_owned(), self.schema(name).clone());
                    self.collect_referenced_schemas(self.schema(name), found);
                }
            }
            _ => {}
        }
    }

    pub(crate) fn schema(&self, name: &str) -> &Value {
        &self.document["components"]["schemas"][name]
    }

    pub(crate) fn shared_responses(&self) -> &Map<String, Value> {
        self.document["components"]["responses"].as_object().expect("components.responses")
    }

    pub(crate) fn operation_by_id(&self, id: &str) -> &Operation {
        self.operations.iter().find(|operation| operation.id == id).unwrap_or_else(|| panic!("no operation {id}"))
    }

    /// Returns every mismatch between the response and the document.
    pub(crate) fn validate_response(&self, operation: &Operation, answer: &HttpResponse) -> Vec<String> {
        let Some(response) = operation.responses.get(&answer.status) else {
            return vec![format!("status {} is not documented", answer.status)];
        };
        self.validate_against_definition(response, answer, operation.method == "HEAD")
    }

    /// Like `validate_response`, but checks against a given response definition, such as one of `components.responses`.
    pub(crate) fn validate_against_definition(
        &self,
        response: &Value,
        answer: &HttpResponse,
        head: bool,
    ) -> Vec<String> {
        let mut wrong = self.validate_headers(response, answer);
        wrong.extend(self.validate_body(response, answer, head));
        wrong
    }

    fn validate_headers(&self, response: &Value, answer: &HttpResponse) -> Vec<String> {
        let mut wrong = Vec::new();
        let none = Map::new();
        let documented = response.get("headers").and_then(Value::as_object).unwrap_or(&none);
        for (name, header) in documented {
            let header = self.resolve_ref(header);
            match answer.header(name) {
                None if header["required"] == true => wrong.push(format!("header {name} is missing")),
                None => {}
                Some(value) => {
                    let instance = value.parse::<i64>().map_or_else(|_| json!(value), |number| json!(number));
                    let validator = self.compile_validator(&header["schema"]);
                    // Header values are text, so one that looks like a number may be meant as a string.
                    if !validator.is_valid(&instance) && !validator.is_valid(&json!(value)) {
                        wrong.push(format!("header {name}: {value:?} does not fit"));
                    }
                }
            }
        }
        for (name, _) in &answer.headers {
            let known = documented.keys().any(|known| known.eq_ignore_ascii_case(name));
            if !known && !STANDARD_HTTP_HEADERS.contains(&name.as_str()) {
                wrong.push(format!("header {name} is not documented"));
            }
        }
        wrong
    }

    fn validate_body(&self, response: &Value, answer: &HttpResponse, head: bool) -> Vec<String> {
        let Some(content) = response.get("content").and_then(Value::as_object) else {
            return if answer.body.is_empty() { Vec::new() } else { vec!["a body where none is documented".into()] };
        };
        let Some(media_type) = answer.media_type() else { return vec!["no content type".into()] };
        let Some(described) = content.get(media_type).or_else(|| content.get("*/*")) else {
            return vec![format!("content type {media_type} is not documented")];
        };
        if head {
            return if answer.body.is_empty() { Vec::new() } else { vec!["a body in the answer to HEAD".into()] };
        }
        let validator = self.compile_validator(&build_refined_schema(described));
        let complain = |text: &[u8]| match serde_json::from_slice::<Value>(text) {
            Err(error) => vec![format!("not JSON: {error}: {}", String::from_utf8_lossy(text))],
            Ok(value) => {
                validator.iter_errors(&value).map(|error| format!("{error} at {}", error.instance_path())).collect()
            }
        };
        match media_type {
            "application/x-ndjson" => {
                answer.body.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).flat_map(complain).collect()
            }
            json if json == "application/json" || json.ends_with("+json") => {
                let mut wrong = complain(&answer.body);
                if !answer.body.ends_with(b"\n") && !content.contains_key("*/*") {
                    wrong.push("a JSON answer that does not end with a newline".into());
                }
                wrong
            }
            _ => Vec::new(),
        }
    }
}
