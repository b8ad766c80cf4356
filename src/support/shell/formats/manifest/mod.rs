//! Kubernetes' ConfigMaps and Secrets, in both directions. This module must not know the store.

mod documents;
mod read;
mod write;

pub use read::{Manifest, ManifestError, has_secret, may_be_manifest, read_manifest};
pub use write::{parse_object_name, write_manifest};

const NAME_BYTES_MAX: usize = 253;
const KEY_RULE: &str = "Kubernetes allows only up to 253 letters, digits and -._, and no `..` at the start";

/// Whether Kubernetes accepts the name as a key of a ConfigMap or a Secret.
fn is_valid_key(name: &[u8]) -> bool {
    (1..=NAME_BYTES_MAX).contains(&name.len())
        && name.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(byte))
        && name != b"."
        && !name.starts_with(b"..")
}
