//! `Tenure-Message`: why a write is made. It is stored with the write's revision, and appears in the audit log.

use super::query::percent_decode;
use crate::call::Call;
use crate::errors::problem::Problem;
use crate::json::Writer;
use crate::operation::Effect;
use tenure_model::Revision;
use tenure_model::limits::MESSAGE_BYTES_MAX;
use tenure_service::Service;

pub(crate) const TENURE_MESSAGE: &str = "tenure-message";

/// Decodes a header's value. Text that is not percent-encoded, such as `50% more`, is taken as it is.
fn parse(value: &[u8]) -> Result<String, Problem> {
    let refuse = |problem: String| Problem::invalid_parameter(TENURE_MESSAGE, problem);
    let text = str::from_utf8(value).map_err(|_| refuse("`Tenure-Message` must be UTF-8".to_owned()))?;
    let decoded = percent_decode(text).and_then(|bytes| String::from_utf8(bytes).ok());
    let message = decoded.as_deref().unwrap_or(text).trim();
    if message.len() > MESSAGE_BYTES_MAX {
        let length = message.len();
        return Err(refuse(format!(
            "the message has {length} bytes, and the limit is {MESSAGE_BYTES_MAX}: shorten it"
        )));
    }
    Ok(message.to_owned())
}

/// Makes the request's writes carry the message of its header.
pub(crate) async fn attach_from_header(call: &mut Call) -> Result<(), Problem> {
    let mut values = call.parts.headers.get_all(TENURE_MESSAGE).iter();
    let message = match (values.next(), values.next()) {
        (Some(value), None) => parse(value.as_bytes())?,
        (None, _) => return Ok(()),
        _ => return Err(Problem::invalid_parameter(TENURE_MESSAGE, "`Tenure-Message` is given more than once")),
    };
    if message.is_empty() {
        return Ok(());
    }
    call.trail.iter().for_each(|trail| trail.record_message(&message));
    if call.operation.effect == Effect::Writes {
        call.service = call.service.with_message(&message);
    }
    Ok(())
}

pub(in crate::rest) fn write_message(json: &mut Writer, service: &Service, revision: Revision) {
    if let Some(message) = service.past().find_message(revision) {
        json.write_string("message", &message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_may_be_plain_or_percent_encoded() {
        for (value, message) in
            [("50% more", "50% more"), ("größer", "größer"), ("a%0Ab%25%0A", "a\nb%"), ("5%ff", "5%ff")]
        {
            assert_eq!(parse(value.as_bytes()).unwrap(), message);
        }
        assert!(parse(&[b'x'; MESSAGE_BYTES_MAX]).is_ok());
        assert!(parse(&[b'x'; MESSAGE_BYTES_MAX + 1]).is_err() && parse(b"\xff").is_err());
    }
}
