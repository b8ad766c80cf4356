//! The request that a handler receives, and the reply that it returns.

use super::State;
use super::accept::Accept;
use super::body::Body;
use super::errors::problem::Problem;
use super::errors::status::Code;
use super::headers::list_header_values;
use super::json::{Writer, pretty_print};
use super::operation::OperationDef;
use super::relay::Continuation;
use super::rest::codec::query::{AllowedParams, Query};
use super::rest::codec::{fence, keys};
use bytes::Bytes;
use hyper::header::{ACCEPT, CACHE_CONTROL, CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Response, StatusCode};
use serde::Serialize;
use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;
use sync_wrapper::SyncWrapper;
use tenure_model::limits::KEY_BYTES_MAX;
use tenure_model::limits::{TIMEOUT_DEFAULT_MS, TIMEOUT_MAX_MS};
use tenure_model::log::{ReplyEncoding, TxnReply};
use tenure_model::{Caller, Failure};
use tenure_service::audit::Trail;
use tenure_service::{Admission, Consistency, Context, DryRun, Header, Priority, ReadOptions, Service};

/// Fixed overhead that every response is charged in the byte budget, on top of its body.
const RESPONSE_OVERHEAD_BYTES: usize = 512;

#[derive(Debug)]
pub(crate) struct Call {
    pub state: Arc<State>,
    /// The service of the namespace that the request is for.
    pub service: Service,
    pub(crate) parts: Parts,
    /// axum's body is not `Sync`, and handlers hold a `&Call` while they wait.
    pub body: Option<SyncWrapper<axum::body::Body>>,
    pub operation: &'static OperationDef,
    pub(crate) caller: Caller,
    pub trail: Option<Arc<Trail>>,
    /// The offset in the path at which `{key}` or `{id}` begins.
    pub(crate) path_param_offset: usize,
    pub(crate) request_id: String,
    /// The request body's share of the byte budget. The response takes it over.
    pub(crate) admission: Option<Admission>,
    pub(crate) pretty: bool,
    /// Records what a dry-run write would have done.
    pub(crate) dry_run: Option<Arc<DryRun>>,
}

/// A successful response, and the header that says which member served it.
#[derive(Debug)]
pub(crate) struct Reply {
    pub header: Option<Header>,
    pub response: Response<Body>,
}

pub(crate) type Outcome = Result<Reply, Problem>;

/// Parameters that every operation accepts.
pub(crate) const ALWAYS: &[&str] = &["timeout", "pretty"];
/// Parameters that nearly every write accepts.
pub(crate) const WRITE: &[&str] = &["dry_run"];
/// The parameter that selects the namespace.
pub(crate) const NAMESPACE: &[&str] = &["ns"];
pub(crate) const READ: &[&str] = &["consistency", "max_staleness", "min_revision"];
/// The parameters of a namespaced operation that has no parameters of its own.
pub(crate) const NAMESPACED_PARAMS: AllowedParams = AllowedParams { allowed: &[NAMESPACE, ALWAYS] };

/// Returns a `Content-Type` without parameters such as `; charset=utf-8`.
pub(crate) fn strip_media_type_parameters(content_type: &str) -> &str {
    content_type.split(';').next().unwrap_or_default().trim()
}

impl Call {
    /// Parses the query against the operation's parameter names. Also sets `pretty` and `dry_run`.
    pub(crate) fn parse_query(&mut self, names: &AllowedParams) -> Result<Query, Problem> {
        self.parse_query_with_repeats(names, &[])
    }

    pub(crate) fn parse_query_with_repeats(
        &mut self,
        names: &AllowedParams,
        repeatable: &[&str],
    ) -> Result<Query, Problem> {
        let encoding: &[&str] = if self.operation.has_name_in_path() { &["name_encoding"] } else { &[] };
        let query = Query::parse_with_extra_names(self.parts.uri.query(), names, encoding, repeatable)?;
        self.pretty = query.get_flag("pretty")?;
        if query.get_flag("dry_run")? {
            self.dry_run = Some(Arc::default());
            self.trail.iter().for_each(|trail| trail.mark_dry_run());
        }
        Ok(query)
    }

    /// Returns the undecoded path after the route's fixed part.
    pub(crate) fn raw_path_tail(&self) -> &str {
        self.parts.uri.path().get(self.path_param_offset..).unwrap_or_default()
    }

    pub(crate) fn decode_key(&self, query: &Query) -> Result<Bytes, Problem> {
        let key = keys::decode_key_from_path(self.raw_path_tail(), query)?;
        // etcd's API can create longer keys than REST.
        if key.len() > KEY_BYTES_MAX && self.service.kv().is_visible_locally(&self.caller, &key) {
            return Ok(key);
        }
        keys::validate_key(key)
    }

    /// Decodes the name between the route's fixed part and the next slash.
    pub(crate) fn decode_name(&self, parameter: &str) -> Result<String, Problem> {
        keys::decode_name(self.raw_path_tail().split('/').next().unwrap_or_default(), self.parts.uri.query(), parameter)
    }

    /// Like `decode_name`, but refuses an empty name.
    pub(crate) fn require_name(&self, parameter: &str, what: &str) -> Result<String, Problem> {
        let name = Some(self.decode_name(parameter)?).filter(|name| !name.is_empty());
        name.ok_or_else(|| Problem::invalid_parameter(parameter, format!("the {what} is missing from the path")))
    }

    pub(crate) fn build_context(&self, query: &Query) -> Result<Context, Problem> {
        let default = Duration::from_millis(TIMEOUT_DEFAULT_MS);
        let timeout = query.get_duration("timeout")?.unwrap_or(default);
        let max = Duration::from_millis(TIMEOUT_MAX_MS);
        if timeout > max || timeout.is_zero() {
            return Err(Problem::invalid_parameter(
                "timeout",
                format!("`timeout` must be between 1ms and {}s", max.as_secs()),
            ));
        }
        let (caller, trail, dry_run) = (self.caller.clone(), self.trail.clone(), self.dry_run.clone());
        Ok(Context { caller, timeout, fences: fence::from_headers(&self.parts.headers)?, trail, dry_run })
    }

    /// Returns what the request has done in the groups that its namespace has left since it arrived.
    pub(super) fn continuation(&self) -> Continuation {
        Continuation::from_request(&self.parts.headers, &self.service)
    }

    /// Returns a header's value as text. A value that is not visible ASCII is refused, not skipped.
    pub(crate) fn header_text(&self, name: &str) -> Result<Option<&str>, Problem> {
        let mut values = list_header_values(&self.parts.headers, name);
        let Some(value) = values.next() else { return Ok(None) };
        if values.next().is_some() {
            return Err(Problem::invalid_parameter(name, format!("`{name}` is given more than once")));
        }
        let text = value.to_str().map_err(|_| {
            Problem::invalid_parameter(name, format!("`{name}` must contain only visible ASCII characters"))
        })?;
        Ok(Some(text))
    }

    /// Returns a list-valued header, joining its lines if there are several.
    pub(crate) fn joined_header(&self, name: &HeaderName) -> Result<Option<Cow<'_, str>>, Problem> {
        let mut lines = self.parts.headers.get_all(name).iter().map(HeaderValue::to_str);
        let wrong = |_| {
            Problem::invalid_parameter(name.as_str(), format!("`{name}` must contain only visible ASCII characters"))
        };
        let Some(first) = lines.next().transpose().map_err(wrong)? else { return Ok(None) };
        let mut all = Cow::Borrowed(first);
        for line in lines {
            let all = all.to_mut();
            all.push_str(", ");
            all.push_str(line.map_err(wrong)?);
        }
        Ok(Some(all))
    }

    /// Reserves part of the member's byte budget for a response of this size.
    pub(crate) fn reserve_response_budget(&self, bytes: usize) -> Result<Admission, Problem> {
        let bytes = bytes.saturating_add(RESPONSE_OVERHEAD_BYTES);
        let priority = if self.operation.reads_one_key() { Priority::Ordinary } else { Priority::Bulk };
        self.service
            .admission()
            .admit_as(priority, bytes)
            .map_err(|failure| explain_exhausted_budget(&self.service, &failure, bytes))
    }

    /// Charges a response to the byte budget even if the budget is exhausted. Reuses the request body's share, and
    /// grows it if necessary.
    pub(crate) fn force_charge_response(&mut self, bytes: usize) -> Admission {
        let bytes = bytes.saturating_add(RESPONSE_OVERHEAD_BYTES);
        match self.admission.take() {
            Some(mut admission) => {
                admission.grow_to(bytes);
                admission
            }
            None => self.service.admission().charge(bytes),
        }
    }

    /// Charges the response to a transaction before it is written, and returns its buffer. If nothing was written to the
    /// store, it may be refused for lack of budget, like a read's.
    pub(crate) fn begin_txn_response(&mut self, reply: &TxnReply, has_only_read: bool) -> Result<Writer, Problem> {
        let bytes = usize::try_from(ReplyEncoding::Text.measure_reply(reply)).unwrap_or(usize::MAX);
        self.admission = Some(if has_only_read {
            self.admission = None;
            self.reserve_response_budget(bytes)?
        } else {
            self.force_charge_response(bytes)
        });
        // The margin is for long numbers and leases, so that the buffer does not double.
        Ok(Writer::with_capacity(256 + bytes + bytes / 8))
    }

    /// Charges a problem that contains stored values to the byte budget, like any other response.
    pub(crate) fn charge_problem_to_budget(&mut self, problem: Problem) -> Problem {
        let share = self.force_charge_response(problem.extra_fields_len());
        problem.with_admission(share)
    }

    /// Like `json_response`, for a type of `tenure_messages`.
    pub(crate) fn respond(&mut self, status: StatusCode, header: Option<Header>, message: &impl Serialize) -> Outcome {
        self.json_response(status, header, Writer::from_message(message))
    }

    /// Builds a JSON response. A read is refused if the byte budget is exhausted. Completed writes, and essential or
    /// public operations such as health checks, are always answered.
    pub(crate) fn json_response(&mut self, status: StatusCode, header: Option<Header>, json: Writer) -> Outcome {
        let mut text = json.into_bytes();
        if self.pretty {
            text = pretty_print(&text);
        }
        text.push(b'\n');
        let is_owed = self.admission.is_some()
            || self.operation.effect.is_write()
            || self.operation.is_public()
            || self.operation.priority.is_essential();
        let admission =
            if is_owed { self.force_charge_response(text.len()) } else { self.reserve_response_budget(text.len())? };
        let mut response = Response::new(Body::from_bytes(text).with_admission(Some(admission)));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        // This leaves room for the headers that the handler and the dispatcher add.
        headers.reserve(10);
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
        Ok(Reply { header, response })
    }

    /// Refuses a body whose `Content-Type` is not one of `types`. The default of `curl -d` counts as no type.
    pub(crate) fn require_content_type(&self, types: &[&str]) -> Result<(), Problem> {
        let given = self.header_text(CONTENT_TYPE.as_str())?.unwrap_or_default();
        let essence = strip_media_type_parameters(given);
        let silent = essence.is_empty() || essence.eq_ignore_ascii_case("application/x-www-form-urlencoded");
        if silent || types.iter().any(|known| essence.eq_ignore_ascii_case(known)) {
            return Ok(());
        }
        let problem =
            Problem::new(Code::UnsupportedMediaType, format!("this endpoint does not accept a body of type `{given}`"));
        let hint = format!("send it as Content-Type: {}", types.first().unwrap_or(&"application/json"));
        Err(problem.with_hint(hint).with_alternatives(ACCEPT, types))
    }

    /// Refuses a client that accepts none of these types.
    pub(crate) fn require_acceptable_type(&self, types: &[&str]) -> Result<(), Problem> {
        self.negotiate_media_type(types).map(|_| ())
    }

    /// Returns the type that the client prefers, or the first if it has no preference.
    pub(crate) fn negotiate_media_type<'t>(&self, types: &[&'t str]) -> Result<&'t str, Problem> {
        let wanted = self.joined_header(&ACCEPT)?;
        let chosen = Accept::parse(wanted.as_deref().unwrap_or_default()).choose_media_type(types);
        chosen.ok_or_else(|| {
            Problem::new(Code::NotAcceptable, format!("this response is available only as {}", types.join(" or ")))
        })
    }

    /// Adds `ns` to a path and query, so that the link works without the header or token that chose the namespace.
    pub(crate) fn link_in_namespace(&self, target: &str) -> String {
        match self.service.namespace() {
            Some(name) => format!("{target}{}ns={name}", if target.contains('?') { '&' } else { '?' }),
            None => target.to_owned(),
        }
    }
}

/// Reserves part of the member's byte budget for a request's body.
pub(super) fn reserve_byte_budget(service: &Service, bytes: usize) -> Result<Admission, Problem> {
    service.admission().admit_request(bytes).map_err(|failure| explain_exhausted_budget(service, &failure, bytes))
}

fn explain_exhausted_budget(service: &Service, failure: &Failure, bytes: usize) -> Problem {
    let (taken, limit) = (service.admission().used_bytes(), service.admission().limit());
    let detail = format!("{failure}: {taken} of {limit} are in use, and this request needs {bytes}");
    Problem::new(Code::Throttled, detail).with_hint("retry, or raise `admission-bytes`, which all namespaces share")
}

/// Parses a read's consistency parameters.
pub(crate) fn parse_read_options(query: &Query) -> Result<ReadOptions, Problem> {
    let stale = query
        .get_choice("consistency", &[("linearizable", false), ("stale", true), ("serializable", true)])?
        .unwrap_or(false);
    let max_staleness = query.get_duration("max_staleness")?;
    if max_staleness.is_some() && !stale {
        return Err(Problem::invalid_parameter("max_staleness", "`max_staleness` needs `consistency=stale`"));
    }
    let consistency = if stale { Consistency::Stale { max_staleness } } else { Consistency::Linearizable };
    Ok(ReadOptions { consistency, min_revision: query.get_revision("min_revision")? })
}
