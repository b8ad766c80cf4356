//! Works around clients that send a URL as the HTTP/2 `:authority`. etcdctl 3.4 does so when it calls single endpoints,
//! including those from the member list. The HTTP/2 library resets such a call before any handler sees it. Nothing here
//! depends on the authority, so we rewrite it in the connection's first HEADERS frame to a value of the same length,
//! whether it is plain or Huffman-coded. Later frames refer back to that value.

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEADER_BYTES: usize = 9;
const HEADERS: u8 = 1;
const NAME: &[u8] = b":authority";
/// The bytes that can precede a value named by HPACK's first table entry (`:authority`), with and without indexing.
const AUTHORITY_INDEX_BYTES: [u8; 3] = [0x41, 0x01, 0x11];

/// `http`, `https` and `://` in the Huffman code of RFC 7541, with their lengths in bits. `SEPARATOR_REPLACEMENT` is
/// `x--`, which has the same length as `://`.
const SCHEMES: [(u64, u32); 2] = [(0b10_0111_0100_1010_0110_1011, 22), (0b100_1110_1001_0100_1101_0110_1000, 27)];
const SCHEME_SEPARATOR: (u64, u32) = (0b101_1100_0110_0001_1000, 19);
const SEPARATOR_REPLACEMENT: u64 = 0b111_1001_0101_1001_0110;

/// Scans a client's bytes up to the end of its first HEADERS frame.
#[derive(Debug)]
pub(super) struct AuthorityRewriter {
    /// Bytes until the next frame begins.
    bytes_to_next_frame: usize,
    is_headers_frame: bool,
}

impl AuthorityRewriter {
    pub(super) fn new() -> Self {
        Self { bytes_to_next_frame: PREFACE.len(), is_headers_frame: false }
    }

    /// Rewrites the authority in `bytes`, in place. Returns true once there is nothing more to do. A HEADERS frame that
    /// is split across reads is left unchanged.
    pub(super) fn rewrite(&mut self, mut bytes: &mut [u8]) -> bool {
        loop {
            if bytes.len() < self.bytes_to_next_frame {
                self.bytes_to_next_frame -= bytes.len();
                return self.is_headers_frame;
            }
            let (now, rest) = bytes.split_at_mut(self.bytes_to_next_frame);
            if self.is_headers_frame {
                rewrite_header_block(&mut now[FRAME_HEADER_BYTES..]);
                return true;
            }
            (bytes, self.bytes_to_next_frame) = (rest, 0);
            let Some([a, b, c, kind, ..]) = bytes.get(..FRAME_HEADER_BYTES) else { return !bytes.is_empty() };
            self.is_headers_frame = *kind == HEADERS;
            self.bytes_to_next_frame =
                FRAME_HEADER_BYTES + usize::from(*a) * 65_536 + usize::from(*b) * 256 + usize::from(*c);
        }
    }
}

fn rewrite_header_block(head: &mut [u8]) {
    for at in 1..head.len() {
        let (before, value) = head.split_at_mut(at);
        let is_named = AUTHORITY_INDEX_BYTES.contains(&before[at - 1]) || before.ends_with(NAME);
        if let Some((length, value)) = value.split_first_mut().filter(|_| is_named)
            && value.len() >= usize::from(*length & 0x7f)
            && (if *length & 0x80 == 0 { rewrite_plain_value(value) } else { rewrite_huffman_value(value) })
        {
            return;
        }
    }
}

fn rewrite_plain_value(value: &mut [u8]) -> bool {
    let scheme = [&b"http://"[..], b"https://"].into_iter().find(|scheme| value.starts_with(scheme));
    if let Some(scheme) = scheme {
        value[scheme.len() - 3..scheme.len()].copy_from_slice(b"x--");
    }
    scheme.is_some()
}

fn rewrite_huffman_value(value: &mut [u8]) -> bool {
    let Some(first) = value.first_chunk_mut::<8>() else { return false };
    let bits = u64::from_be_bytes(*first);
    for (scheme, length) in SCHEMES {
        let behind = 64 - length - SCHEME_SEPARATOR.1;
        if bits >> behind == scheme << SCHEME_SEPARATOR.1 | SCHEME_SEPARATOR.0 {
            *first = (bits ^ (SCHEME_SEPARATOR.0 ^ SEPARATOR_REPLACEMENT) << behind).to_be_bytes();
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build_frame(kind: u8, payload: &[u8]) -> Vec<u8> {
        let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
        [&length[1..], &[kind, 4, 0, 0, 0, 1], payload].concat()
    }

    fn rewrite_authority(value: &[u8], coded: u8) -> Vec<u8> {
        let head = [&[0x83, 0x41, u8::try_from(value.len()).unwrap() | coded], value, &[0x86]].concat();
        let mut bytes = [PREFACE, &build_frame(4, &[]), &build_frame(1, &head), &build_frame(0, b"http://")].concat();
        let length = bytes.len();
        assert!(AuthorityRewriter::new().rewrite(&mut bytes));
        assert!(bytes.ends_with(b"http://") && bytes.len() == length);
        bytes[PREFACE.len() + 2 * FRAME_HEADER_BYTES + 3..][..value.len()].to_vec()
    }

    #[test]
    fn url_authority_is_rewritten_to_the_same_length() {
        assert_eq!(rewrite_authority(b"http://127.0.0.1:2379", 0), b"httpx--127.0.0.1:2379");
        assert_eq!(rewrite_authority(b"https://a:1", 0), b"httpsx--a:1");
        assert_eq!(rewrite_authority(b"127.0.0.1:2379", 0), b"127.0.0.1:2379");
        // `http://127.0.0.1:2379` in HPACK's Huffman code, as etcdctl sends it.
        let coded = [0x9d, 0x29, 0xae, 0xe3, 0x0c, 0x04, 0x4e, 0xae, 0x05, 0xc0, 0xb8, 0x6e, 0x09, 0x97, 0x5f];
        let expected = replace_bits(&coded, 22, 0b111_1001_0101_1001_0110, 19);
        assert_eq!(rewrite_authority(&coded, 0x80), expected);
    }

    fn replace_bits(bytes: &[u8], from: usize, instead: u64, length: usize) -> Vec<u8> {
        let mut bytes = bytes.to_vec();
        for at in 0..length {
            let bit = u8::try_from(instead >> (length - 1 - at) & 1).unwrap();
            let (byte, shift) = ((from + at) / 8, 7 - (from + at) % 8);
            bytes[byte] = bytes[byte] & !(1 << shift) | bit << shift;
        }
        bytes
    }

    #[test]
    fn input_split_at_any_byte_does_not_panic() {
        let head = [&[0x41, 21][..], b"http://127.0.0.1:2379"].concat();
        let whole = [PREFACE, &build_frame(4, &[0; 6]), &build_frame(1, &head)].concat();
        for cut in 0..whole.len() {
            let (mut first, mut second) = (whole[..cut].to_vec(), whole[cut..].to_vec());
            let mut authority = AuthorityRewriter::new();
            if !authority.rewrite(&mut first) {
                authority.rewrite(&mut second);
            }
            assert_eq!(first.len() + second.len(), whole.len());
        }
    }
}
