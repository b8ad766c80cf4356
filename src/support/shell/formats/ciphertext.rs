//! Recognises values that a tool has encrypted for storage in git. A program that got one would take it for its password.
//!
//! Values that the program decrypts itself, such as Jasypt's `ENC(…)` and Spring's `{cipher}…`, are ordinary text.

/// How a value begins, and the tool that writes it.
const MARKS: [(&str, &str); 4] = [
    ("ENC[AES256_GCM,", "SOPS"),
    ("ENC[PKCS7,", "hiera-eyaml"),
    ("ENC[GPG,", "hiera-eyaml"),
    ("$ANSIBLE_VAULT;1.", "Ansible Vault"),
];

/// Checks a value, and the items of a list in JSON.
pub fn reject_ciphertext(value: &[u8]) -> Result<(), String> {
    let text = String::from_utf8_lossy(value);
    reject_marks(|mark| text.starts_with(mark) || (text.starts_with('[') && text.contains(&format!("\"{mark}"))))
}

/// Checks a file that is stored whole, and so is not parsed. A text that only mentions a mark has no encoded bytes after it.
pub fn reject_file_with_ciphertext(text: &str) -> Result<(), String> {
    const SEARCHED_BYTES: usize = 128;
    const ENCODED_BYTES_MIN: usize = 32;
    let has_payload = |(at, _)| {
        let searched = &text.as_bytes()[at..text.len().min(at + SEARCHED_BYTES)];
        searched
            .split(|byte| !byte.is_ascii_alphanumeric() && !b"+/".contains(byte))
            .any(|run| run.len() >= ENCODED_BYTES_MIN)
    };
    reject_marks(|mark| text.match_indices(mark).any(has_payload))
}

fn reject_marks(is_found: impl Fn(&str) -> bool) -> Result<(), String> {
    match MARKS.iter().find(|(mark, _)| is_found(mark)) {
        Some((_, tool)) => Err(format!(
            "{tool} has encrypted this file, so decrypt it first. To store ciphertext, use `tenure put KEY @FILE`"
        )),
        None => Ok(()),
    }
}
