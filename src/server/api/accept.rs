//! Content negotiation: parses the `Accept` header as RFC 9110 §12.5.1 defines it.

/// One media range of the header, with its weight in thousandths.
#[derive(Debug)]
struct MediaRange<'a> {
    kind: &'a str,
    subtype: &'a str,
    weight: u16,
}

/// The media ranges that a client accepts. An empty list accepts everything.
#[derive(Debug)]
pub(super) struct Accept<'a>(Vec<MediaRange<'a>>);

/// How much a client wants one media type.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Preference {
    weight: u16,
    /// The client named the type itself, not a wildcard.
    is_named: bool,
}

impl<'a> Accept<'a> {
    pub(super) fn parse(header: &'a str) -> Self {
        let range = |range: &'a str| {
            let mut parts = range.split(';').map(str::trim);
            let (kind, subtype) = parts.next()?.split_once('/')?;
            let weight = parts.find_map(|parameter| {
                let (name, value) = parameter.split_once('=')?;
                name.trim_end().eq_ignore_ascii_case("q").then(|| parse_q_value(value.trim_start()))
            });
            Some(MediaRange { kind, subtype, weight: weight.unwrap_or(1000) })
        };
        Self(header.split(',').filter_map(range).collect())
    }

    /// Returns the preference for a type, taken from the most specific range that matches it.
    fn find_preference(&self, media_type: &str) -> Preference {
        if self.0.is_empty() {
            return Preference { weight: 1000, is_named: false };
        }
        let (kind, subtype) = media_type.split_once('/').unwrap_or((media_type, ""));
        let fit = |range: &MediaRange<'_>| match (range.kind, range.subtype) {
            ("*", "*") => Some(0),
            (one, "*") if one.eq_ignore_ascii_case(kind) => Some(1),
            (one, other) if one.eq_ignore_ascii_case(kind) && other.eq_ignore_ascii_case(subtype) => Some(2),
            _ => None,
        };
        let best = self.0.iter().filter_map(|range| Some((fit(range)?, range.weight))).max();
        best.map(|(fit, weight)| Preference { weight, is_named: fit == 2 }).unwrap_or_default()
    }

    /// Returns the type that the client prefers. The first of `types` is the default. If the client names two with the
    /// same weight, the later one wins, because clients name the default out of habit.
    pub(super) fn choose_media_type<'t>(&self, types: &[&'t str]) -> Option<&'t str> {
        let mut chosen = None;
        let mut most = Preference::default();
        for media_type in types {
            let wanted = self.find_preference(media_type);
            if wanted.weight > 0 && (wanted > most || (wanted == most && wanted.is_named)) {
                (chosen, most) = (Some(*media_type), wanted);
            }
        }
        chosen
    }
}

/// Parses a `q` value into thousandths: `0.85` is 850. An invalid value counts as 1, like a missing one.
fn parse_q_value(text: &str) -> u16 {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_number = fraction.len() <= 3 && fraction.bytes().all(|byte| byte.is_ascii_digit());
    match whole {
        "0" if is_number => format!("{fraction:0<3}").parse().unwrap_or(1000),
        _ => 1000,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn most_preferred_media_type_is_chosen() {
        let lists = ["application/json", "application/x-ndjson"];
        for (header, expected) in [
            ("", Some(0)),
            ("*/*", Some(0)),
            ("application/*", Some(0)),
            ("application/x-ndjson", Some(1)),
            ("Application/X-NDJSON", Some(1)),
            ("application/x-ndjson, */*", Some(1)),
            ("application/json, application/x-ndjson", Some(1)),
            ("application/x-ndjson;q=0.5, application/json", Some(0)),
            ("application/x-ndjson;q=0.5, application/json;q=0.49", Some(1)),
            ("application/x-ndjson; Q=0.5 , */*;q=0.1", Some(1)),
            ("application/x-ndjson;q=0, */*", Some(0)),
            ("application/json;q=0, */*;q=0.001", Some(1)),
            ("text/html, application/xhtml+xml, */*;q=0.8", Some(0)),
            ("text/html", None),
            ("application/json;q=0", None),
            ("*/*;q=0", None),
            ("application/json;charset=utf-8;q=0.2, application/x-ndjson;q=0.3", Some(1)),
            ("application/x-ndjson;q=nonsense, application/json;q=0.9", Some(1)),
        ] {
            let chosen = Accept::parse(header).choose_media_type(&lists);
            assert_eq!(chosen, expected.map(|at: usize| lists[at]), "{header:?}");
        }
    }

    #[test]
    fn q_values_parse_as_thousandths() {
        for (text, expected) in [("0", 0), ("0.", 0), ("0.5", 500), ("0.05", 50), ("0.125", 125), ("1", 1000)] {
            assert_eq!(parse_q_value(text), expected, "{text}");
        }
        for nonsense in ["", "0.1234", "-0.5", "0.x", "2"] {
            assert_eq!(parse_q_value(nonsense), 1000, "{nonsense}");
        }
    }
}
