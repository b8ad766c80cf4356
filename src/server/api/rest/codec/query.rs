//! Strict parsing of query strings. Every operation declares its parameters. An unknown one is refused with a
//! suggestion, a repeated one is refused, and the error for an invalid value names its parameter.

use crate::errors::problem::Problem;
use std::str::FromStr;
use std::time::Duration;
use tenure_model::Revision;
use tenure_model::key::spelling::find_closest_name;
use tenure_model::limits::REVISION_MAX;

/// The parameter names that one operation accepts.
#[derive(Debug)]
pub(crate) struct AllowedParams {
    pub allowed: &'static [&'static [&'static str]],
}

/// Extracts `ns` from a raw query, before the operation's other parameters are known.
pub(crate) fn parse_namespace_param(raw: Option<&str>) -> Result<Option<String>, Problem> {
    let Some(value) = find_raw_param(raw, b"ns") else { return Ok(None) };
    let named = form_decode(value).and_then(|value| String::from_utf8(value).ok()).filter(|name| !name.is_empty());
    named.map(Some).ok_or_else(|| Problem::invalid_parameter("ns", "`ns` is not a valid namespace name"))
}

/// Extracts a valid `timeout` from a raw query. The operation reports an invalid one.
pub(crate) fn find_timeout_param(raw: Option<&str>) -> Option<Duration> {
    let text = String::from_utf8(form_decode(find_raw_param(raw, b"timeout")?)?).ok()?;
    parse_duration(&text).filter(|timeout| !timeout.is_zero())
}

fn find_raw_param<'a>(raw: Option<&'a str>, wanted: &[u8]) -> Option<&'a str> {
    let mut pairs = raw?.split('&').map(|part| part.split_once('=').unwrap_or((part, "")));
    pairs.find(|(name, _)| form_decode(name).is_some_and(|name| name == wanted)).map(|(_, value)| value)
}

#[derive(Debug, Default)]
pub(crate) struct Query {
    /// Names and decoded values. The value is `None` for a bare name without `=`.
    pairs: Vec<(String, Option<Vec<u8>>)>,
}

impl Query {
    #[cfg(test)]
    pub(crate) fn parse(raw: Option<&str>, names: &AllowedParams) -> Result<Self, Problem> {
        Self::parse_with_extra_names(raw, names, &[], &[])
    }

    /// Parses one parameter, and ignores all others.
    pub(in crate::rest) fn parse_single_param(raw: Option<&str>, name: &str) -> Result<Self, Problem> {
        let is_wanted =
            |part: &&str| part.split('=').next().and_then(form_decode).is_some_and(|found| found == name.as_bytes());
        Self::parse_with_extra_names(
            raw.unwrap_or_default().split('&').find(is_wanted),
            &AllowedParams { allowed: &[] },
            &[name],
            &[],
        )
    }

    /// Accepts `names` and `more_names`. Only those in `repeatable` may be given more than once.
    pub(crate) fn parse_with_extra_names(
        raw: Option<&str>,
        names: &AllowedParams,
        more_names: &[&str],
        repeatable: &[&str],
    ) -> Result<Self, Problem> {
        let mut query = Self::default();
        let Some(raw) = raw else { return Ok(query) };
        for part in raw.split('&').filter(|part| !part.is_empty()) {
            let (name, value) = match part.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (part, None),
            };
            let name = form_decode(name).and_then(|name| String::from_utf8(name).ok());
            let name = name.ok_or_else(|| {
                Problem::invalid_parameter(part, "a parameter's name is not valid percent-encoded UTF-8")
            })?;
            if !names.allowed.iter().any(|group| group.contains(&&*name)) && !more_names.contains(&&*name) {
                return Err(unknown_name_error(&name, names.allowed.iter().copied().flatten().copied()));
            }
            if !repeatable.contains(&&*name) && query.pairs.iter().any(|(known, _)| *known == name) {
                return Err(Problem::invalid_parameter(&name, format!("`{name}` is given more than once")));
            }
            let value = match value {
                Some(value) => Some(form_decode(value).ok_or_else(|| {
                    Problem::invalid_parameter(&name, format!("`{name}` has a malformed percent escape"))
                })?),
                None => None,
            };
            query.pairs.push((name, value));
        }
        Ok(query)
    }

    fn find(&self, name: &str) -> Option<&Option<Vec<u8>>> {
        self.pairs.iter().find(|(known, _)| known == name).map(|(_, value)| value)
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.find(name).is_some()
    }

    /// Returns a parameter's value, which is empty for a bare name.
    pub(crate) fn get_bytes(&self, name: &str) -> Option<&[u8]> {
        self.find(name).map(|value| value.as_deref().unwrap_or_default())
    }

    /// Returns every value of a repeatable parameter, in order.
    pub(crate) fn get_all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        let named = self.pairs.iter().filter(move |(known, _)| known == name);
        named.map(|(_, value)| value.as_deref().unwrap_or_default())
    }

    pub(crate) fn get_string(&self, name: &str) -> Result<Option<&str>, Problem> {
        let Some(bytes) = self.get_bytes(name) else { return Ok(None) };
        let text = std::str::from_utf8(bytes);
        text.map(Some).map_err(|_| Problem::invalid_parameter(name, format!("`{name}` is not UTF-8")))
    }

    /// Returns true for a bare name or `true`, and false for an absent one or `false`.
    pub(crate) fn get_flag(&self, name: &str) -> Result<bool, Problem> {
        Ok(self.get_optional_flag(name)?.unwrap_or(false))
    }

    pub(crate) fn get_optional_flag(&self, name: &str) -> Result<Option<bool>, Problem> {
        match self.find(name) {
            None => Ok(None),
            Some(None) => Ok(Some(true)),
            Some(Some(value)) => match &value.to_ascii_lowercase()[..] {
                // Libraries write a parameter without a value as `name=`. Python prints `True`, and PHP `1`.
                b"true" | b"1" | b"" => Ok(Some(true)),
                b"false" | b"0" => Ok(Some(false)),
                _ => Err(Problem::invalid_parameter(name, format!("`{name}` must be `true` or `false`"))),
            },
        }
    }

    pub(crate) fn get_int(&self, name: &str) -> Result<Option<i64>, Problem> {
        let Some(text) = self.get_string(name)? else { return Ok(None) };
        parse_integer(text)
            .map(Some)
            .ok_or_else(|| Problem::invalid_parameter(name, format!("`{name}` is not a 64-bit integer")))
    }

    pub(crate) fn get_revision(&self, name: &str) -> Result<Option<Revision>, Problem> {
        match self.get_int(name)? {
            Some(outside) if !(0..=REVISION_MAX).contains(&outside) => {
                Err(Problem::invalid_parameter(name, format!("`{name}` must be a revision, from 0 to {REVISION_MAX}")))
            }
            revision => Ok(revision),
        }
    }

    /// Reads an integer that must be at least 1.
    pub(crate) fn get_positive_int(&self, name: &str) -> Result<Option<u64>, Problem> {
        self.get_int(name)?.map(|value| require_positive(name, value)).transpose()
    }

    pub(crate) fn get_duration(&self, name: &str) -> Result<Option<Duration>, Problem> {
        let Some(text) = self.get_string(name)? else { return Ok(None) };
        parse_duration(text).map(Some).ok_or_else(|| invalid_duration_error(name))
    }

    pub(crate) fn get_choice<T: Copy>(&self, name: &str, choices: &[(&str, T)]) -> Result<Option<T>, Problem> {
        let Some(text) = self.get_string(name)? else { return Ok(None) };
        parse_choice(name, text, choices).map(Some)
    }

    /// Returns the parameters in sorted order, without `timeout` and `pretty`, which do not change what a request
    /// means.
    pub(crate) fn canonical_pairs(&self) -> Vec<(&str, &[u8])> {
        let mut pairs: Vec<(&str, &[u8])> = self
            .pairs
            .iter()
            .filter(|(name, _)| name != "timeout" && name != "pretty")
            .map(|(name, value)| (&**name, value.as_deref().unwrap_or(b"true")))
            .collect();
        pairs.sort_unstable();
        pairs
    }
}

pub(crate) fn require_positive(name: &str, value: i64) -> Result<u64, Problem> {
    let value = u64::try_from(value).ok().filter(|value| *value > 0);
    value.ok_or_else(|| Problem::invalid_parameter(name, format!("`{name}` must be at least 1")))
}

pub(crate) fn invalid_duration_error(name: &str) -> Problem {
    Problem::invalid_parameter(
        name,
        format!("`{name}` must be a duration like 500ms, 30s, 5m or 24h, or a number of seconds"),
    )
}

pub(crate) fn parse_choice<T: Copy>(name: &str, text: &str, choices: &[(&str, T)]) -> Result<T, Problem> {
    match choices.iter().find(|(choice, _)| *choice == text) {
        Some((_, value)) => Ok(*value),
        None => {
            let all: Vec<_> = choices.iter().map(|(choice, _)| format!("`{choice}`")).collect();
            Err(Problem::invalid_parameter(name, format!("`{name}` must be one of {}", all.join(", "))))
        }
    }
}

/// Builds the error for an unknown name, and suggests a known name if one is close.
pub(crate) fn unknown_name_error<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Problem {
    if name == "ns" {
        let problem = "`ns` is not known here: requests that work in a namespace accept it once, in the query";
        return Problem::invalid_parameter(name, problem);
    }
    let problem = Problem::invalid_parameter(name, format!("`{name}` is not known here"));
    match find_closest_name(name, known) {
        Some(suggestion) => {
            problem.with_hint(format!("did you mean `{suggestion}`?")).with_string_field("suggestion", suggestion)
        }
        None => problem,
    }
}

/// Parses a whole number, also as languages print one that they hold as a float: `5.0`, `1e+06` or `1.5E7`. The result
/// is exact, and a number with a fraction is `None`.
pub(crate) fn parse_integer<T: FromStr>(text: &str) -> Option<T> {
    if text.starts_with('+') {
        return None;
    }
    if let Ok(number) = text.parse() {
        return Some(number);
    }
    // In a query, an unescaped `+` arrives as a space.
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let exponent: u8 = exponent.strip_prefix(' ').unwrap_or(exponent).parse().ok()?;
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !is_digits(whole.strip_prefix('-').unwrap_or(whole)) || !is_digits(fraction) {
        return None;
    }
    let fraction = fraction.trim_end_matches('0');
    let zeros = usize::from(exponent).checked_sub(fraction.len())?;
    format!("{whole}{fraction}{}", "0".repeat(zeros)).parse().ok()
}

/// A bare number from here on, about 30 years in seconds, is more likely a Unix time than a duration.
const UNIX_TIME_MIN: f64 = 1e9;

/// Rounds to whole milliseconds. A tiny duration does not become zero, which often has its own meaning.
pub(crate) fn round_to_millis(ms: f64) -> Option<Duration> {
    let micros = Duration::try_from_secs_f64(ms / 1000.0).ok()?.as_micros();
    let ms = u64::try_from((micros + 500) / 1000).ok()?.max((ms > 0.0).into());
    Some(Duration::from_millis(ms))
}

/// Parses a duration as the command line does, and rounds it to whole milliseconds.
pub(crate) fn parse_duration(text: &str) -> Option<Duration> {
    if text.trim().parse().is_ok_and(|seconds: f64| seconds >= UNIX_TIME_MIN) {
        return None;
    }
    round_to_millis(tenure_env::parse_duration(text).ok()?.as_secs_f64() * 1000.0)
}

/// Decodes percent escapes, and `+` as a space, as forms and `URLSearchParams` write it. Returns `None` for a malformed
/// escape.
fn form_decode(text: &str) -> Option<Vec<u8>> {
    if text.contains('+') { percent_decode(&text.replace('+', " ")) } else { percent_decode(text) }
}

/// Decodes percent escapes strictly: `%` must be followed by two hexadecimal digits.
pub(crate) fn percent_decode(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some(at) = rest.iter().position(|&byte| byte == b'%') {
        bytes.extend_from_slice(&rest[..at]);
        let hex = |at: usize| char::from(*rest.get(at)?).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
        bytes.push(hex(at + 1)? << 4 | hex(at + 2)?);
        rest = &rest[at + 3..];
    }
    bytes.extend_from_slice(rest);
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::errors::problem::ProblemContext;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    #[test]
    fn whole_numbers_are_read_exactly_in_every_notation() {
        let table = [("5.0", 5), ("-5.00", -5), ("1e+06", 1_000_000), ("1e 06", 1_000_000), ("1.5E7", 15_000_000)];
        for (text, number) in table.into_iter().chain([("9.007199254740993e15", 9_007_199_254_740_993)]) {
            assert_eq!(parse_integer::<i64>(text), Some(number), "{text}");
        }
        for text in ["", "+5", "5.", ".0", "5.5", "1e-1", "1.25e1", "1e19", "1e999", "1e", "--1.0", "NaN", "0x10"] {
            assert_eq!(parse_integer::<i64>(text), None, "{text}");
        }
    }

    const NAMES: AllowedParams =
        AllowedParams { allowed: &[&["prefix", "limit", "keys_only", "wait"], &["timeout", "pretty"]] };

    #[test]
    fn ns_parameter_is_found_in_any_percent_encoding() {
        let found = |raw| parse_namespace_param(Some(raw)).map_err(|_| ());
        assert_eq!((parse_namespace_param(None).ok(), found("prefix=ns&nsx=1")), (Some(None), Ok(None)));
        for raw in ["ns=team-a", "a=b&ns=team-a", "n%73=team%2da", "ns=team-a&ns=other"] {
            assert_eq!(found(raw), Ok(Some("team-a".to_owned())), "{raw}");
        }
        for raw in ["ns", "ns=", "%6e%73", "ns=%ff", "ns=%zz"] {
            assert_eq!(found(raw), Err(()), "{raw}");
        }
    }

    fn parse(raw: &str) -> Result<Query, Problem> {
        Query::parse(Some(raw), &NAMES)
    }

    fn problem_to_json(problem: Problem) -> String {
        let around = ProblemContext { is_write: false, revision: None, request_id: "", pretty: false };
        String::from_utf8(problem.to_json(around)).unwrap()
    }

    #[test]
    fn typo_is_rejected_with_a_suggestion() {
        for (typo, meant) in
            [("prefx=a", "prefix"), ("perfix=a", "prefix"), ("key_only", "keys_only"), ("limits=1", "limit")]
        {
            let problem = problem_to_json(parse(typo).unwrap_err());
            assert!(problem.contains(&format!(r#""suggestion":"{meant}""#)), "{typo}: {problem}");
        }
        let problem = problem_to_json(parse("zzz=1").unwrap_err());
        assert!(!problem.contains("suggestion"), "{problem}");
        assert!(!problem_to_json(parse(&"p".repeat(100_000)).unwrap_err()).contains("suggestion"));
    }

    #[test]
    fn duplicate_parameters_and_bad_escapes_are_rejected() {
        assert!(problem_to_json(parse("limit=1&limit=1").unwrap_err()).contains("more than once"));
        for malformed in ["prefix=%", "prefix=%4", "prefix=%zz", "prefix=a%2", "%ff=1", "%zz"] {
            assert!(parse(malformed).is_err(), "{malformed}");
        }
    }

    #[test]
    fn only_repeatable_parameters_may_repeat() {
        let query =
            Query::parse_with_extra_names(Some("prefix=a&limit=1&prefix=&prefix"), &NAMES, &[], &["prefix"]).unwrap();
        assert_eq!(query.get_all("prefix").collect::<Vec<_>>(), [&b"a"[..], b"", b""]);
        assert!(Query::parse_with_extra_names(Some("limit=1&limit=1"), &NAMES, &[], &["prefix"]).is_err());
    }

    #[test]
    fn values_are_decoded_to_bytes() {
        let query = parse("prefix=%ff%2F+a%2Bb&&keys_only").unwrap();
        assert_eq!(query.get_bytes("prefix"), Some(&b"\xff/ a+b"[..]));
        assert!(query.get_string("prefix").is_err());
        assert!(query.get_flag("keys_only").unwrap());
        assert!(!query.get_flag("pretty").unwrap());
        assert!(parse("keys_only=maybe").unwrap().get_flag("keys_only").is_err());
        assert!(!parse("keys_only=false").unwrap().get_flag("keys_only").unwrap());
    }

    #[test]
    fn invalid_number_errors_name_the_parameter() {
        for number in ["99999999999999999999", "-1", "1.5", "", "+1", "0x1", "1e-3"] {
            let problem = problem_to_json(
                parse(&format!("limit={number}").replace('+', "%2B")).unwrap().get_positive_int("limit").unwrap_err(),
            );
            assert!(problem.contains(r#""parameter":"limit""#), "{number}: {problem}");
        }
        for revision in ["-1", "9007199254740992"] {
            assert!(parse(&format!("limit={revision}")).unwrap().get_revision("limit").is_err(), "{revision}");
        }
        assert_eq!(parse("limit=9007199254740991").unwrap().get_revision("limit").unwrap(), Some(REVISION_MAX));
        assert_eq!(parse("limit=0").unwrap().get_positive_int("limit").ok(), None);
        assert_eq!(parse("limit=7").unwrap().get_positive_int("limit").unwrap(), Some(7));
    }

    #[test]
    fn durations_are_parsed_and_invalid_ones_rejected() {
        let table = [
            ("500ms", Some(500)),
            ("30s", Some(30_000)),
            ("5m", Some(300_000)),
            ("24h", Some(86_400_000)),
            ("1h30m", Some(5_400_000)),
            ("7d", Some(604_800_000)),
            ("60", Some(60_000)),
            ("0", Some(0)),
            ("", None),
            ("s", None),
            ("1x", None),
            ("1m1.5s", Some(61_500)),
            ("0.30000000000000004", Some(300)),
            ("0.0001", Some(1)),
            ("0.30000000000000004s", Some(300)),
            ("0.123456789h", Some(444_444)),
            ("1h 30m", Some(5_400_000)),
            ("90sec", Some(90_000)),
            ("2weeks", Some(1_209_600_000)),
            ("1M", None),
            ("1s0", None),
            ("1.2.3", None),
            ("-1s", None),
            ("1s2", None),
            ("99999999999999999999", None),
            ("1000000000", None),
            ("999999999999999999d", None),
        ];
        for (text, expected) in table {
            assert_eq!(parse_duration(text), expected.map(Duration::from_millis), "{text}");
        }
    }

    #[test]
    fn canonical_form_ignores_order_timeout_and_pretty() {
        let (a, b) = (parse("limit=1&prefix=a%2Fb&timeout=1s").unwrap(), parse("prefix=a/b&limit=1&pretty").unwrap());
        assert_eq!(a.canonical_pairs(), b.canonical_pairs());
        assert_ne!(a.canonical_pairs(), parse("prefix=a/b&limit=2").unwrap().canonical_pairs());
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_bytes_survive_percent_encoding(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
            let encoded: String = bytes.iter().map(|byte| format!("%{byte:02x}")).collect();
            prop_assert_eq!(percent_decode(&encoded), Some(bytes));
        }

        /// The access check reads `ns` before the handler reads the whole query, so the two must agree.
        #[test]
        fn namespace_is_the_same_in_both_readings(raw in "((ns|n%73|wait)(=(%[0-9a-g]{2}|[a-z+=]){0,3})?&&?){0,3}") {
            if let Ok(query) = Query::parse_with_extra_names(Some(&raw), &NAMES, &["ns"], &[]) {
                let early = parse_namespace_param(Some(&raw)).ok();
                let late = query.get_string("ns").ok().filter(|name| *name != Some(""));
                prop_assert_eq!(early.as_ref().map(Option::as_deref), late);
            }
        }

        #[test]
        fn integers_are_exact_in_scientific_notation(number in any::<i64>()) {
            prop_assert_eq!(parse_integer::<i64>(&format!("{number:e}")), Some(number));
        }

        #[test]
        fn never_panics(raw in "[%&=+a-z0-9\u{e4}]{0,40}") {
            let _verdict = parse(&raw).map(|query| query.canonical_pairs().len());
            let _duration = parse_duration(&raw);
        }
    }
}
