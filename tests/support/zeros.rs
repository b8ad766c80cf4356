//! Finds the end of the data in a preallocated file. It must not know the file's format.

/// Returns the length of `bytes` without its trailing zeros.
pub fn len_without_trailing_zeros(bytes: &[u8]) -> usize {
    // Whole pages are compared first: a debug build takes seconds to go through a log segment byte by byte.
    const PAGE: [u8; 4096] = [0; 4096];
    let empty_pages = bytes.rchunks(PAGE.len()).take_while(|page| *page == PAGE).count();
    let rest = &bytes[..bytes.len() - empty_pages * PAGE.len()];
    rest.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}
