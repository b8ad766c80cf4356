//! Finds the root cause of an error. Libraries wrap the system's error in layers that are less informative.

use super::explain;
use std::error::Error;

/// Returns the innermost error's message, or an explanation if the error is a TLS failure.
#[must_use]
pub fn root_cause(error: &(dyn Error + 'static)) -> String {
    let mut cause = error;
    loop {
        if let Some(why) = explain(cause) {
            return why;
        }
        match cause.source() {
            Some(inner) => cause = inner,
            None => return cause.to_string(),
        }
    }
}
