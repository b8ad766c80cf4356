//! The id that identifies a request in its response, in logs and in the audit log.

use super::State;
use hyper::header::{HeaderMap, HeaderName};
use tenure_env::Entropy;

pub(super) const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
const BYTES_MAX: usize = 128;

/// Returns the client's own id if it is short and harmless in a log line.
pub(super) fn find_in_headers(headers: &HeaderMap) -> Option<&str> {
    let is_sane = |id: &&str| (1..=BYTES_MAX).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_graphic());
    headers.get(X_REQUEST_ID)?.to_str().ok().filter(is_sane)
}

pub(super) fn find_or_generate(headers: &HeaderMap, state: &State) -> String {
    find_in_headers(headers).map_or_else(|| generate(state.clock.wall_ms(), &*state.entropy), str::to_owned)
}

fn generate(wall_ms: u64, entropy: &dyn Entropy) -> String {
    let random = u128::from(entropy.next_u64()) << 64 | u128::from(entropy.next_u64());
    let mut text = [0; ulid::ULID_LEN];
    ulid::Ulid::from_parts(wall_ms, random).array_to_str(&mut text).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_env::SeededEntropy;

    #[test]
    fn generated_ids_sort_by_time() {
        let entropy = SeededEntropy::new(7);
        let (older, newer) = (generate(1_700_000_000_000, &entropy), generate(1_700_000_000_001, &entropy));
        assert_eq!(older.len(), 26);
        assert!(older < newer);
    }
}
