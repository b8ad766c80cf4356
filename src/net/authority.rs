//! Works around clients that send a URL as the HTTP/2 `:authority`. etcdctl 3.4 does so when it calls single endpoints,
//! including those from the member list. The HTTP/2 library resets such a call before any handler sees it. Nothing here
//! depends on the authority, so we rewrite it in the connection's first HEADERS frame to a value of the same length,
//! whether it is plain or Huffman-coded. Later frames refer back to that value.

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEAD: usize = 9;
const HEADERS: u8 = 1;
const NAME: &[u8] = b":authority";
/// The bytes that can precede a value named by HPACK's first table entry (`:authority`), with and without indexing.
const FIRST_NAME: [u8; 3] = [0x41, 0x01, 0x11];

/// `http`, `https` and `://` in the Huffman code of RFC 7541, with their lengths in bits. `INSTEAD` is `x--`, which has
/// the same length as `://`.
const SCHEMES: [(u64, u32); 2] = [(0b10_0111_0100_1010_0110_1011, 22), (0b100_1110_1001_0100_1101_0110_1000, 27)];
const BEHIND: (u64, u32) = (0b101_1100_0110_0001_1000, 19);
const INSTEAD: u64 = 0b111_1001_0101_1001_0110;

/// Scans a client's bytes up to the end of its first HEADERS frame.
#[derive(Debug)]
pub(super) struct Authority {
    /// Bytes until the next frame begins.
    ahead: usize,
    is_head: bool,
}

impl Authority {
    pub(super) fn new() -> Self {
        Self { ahead: PREFACE.len(), is_head: false }
    }

    /// Rewrites the authority in `bytes`, in place. Returns true once there is nothing more to do. A HEADERS frame that
    /// is split across reads is left unchanged.
    pub(super) fn mend(&mut self, mut bytes: &mut [u8]) -> bool {
        loop {
            if bytes.len() < self.ahead {
                self.ahead -= bytes.len();
                return self.is_head;
            }
            let (now, rest) = bytes.split_at_mut(self.ahead);
            if self.is_head {
                mend_head(&mut now[FRAME_HEAD..]);
                return true;
            }
            (bytes, self.ahead) = (rest, 0);
            let Some([a, b, c, kind, ..]) = bytes.get(..FRAME_HEAD) else { return !bytes.is_empty() };
            self.is_head = *kind == HEADERS;
            self.ahead = FRAME_HEAD + usize::from(*a) * 65_536 + usize::from(*b) * 256 + usize::from(*c);
        }
    }
}

fn mend_head(head: &mut [u8]) {
    for at in 1..head.len() {
        let (before, value) = head.split_at_mut(at);
        let is_named = FIRST_NAME.contains(&before[at - 1]) || before.ends_with(NAME);
        if let Some((length, value)) = value.split_first_mut().filter(|_| is_named)
            && value.len() >= usize::from(*length & 0x7f)
            && (if *length & 0x80 == 0 { mend_text(value) } else { mend_coded(value) })
        {
            return;
        }
    }
}

fn mend_text(value: &mut [u8]) -> bool {
    let scheme = [&b"http://"[..], b"https://"].into_iter().find(|scheme| value.starts_with(scheme));
    if let Some(scheme) = scheme {
        value[scheme.len() - 3..scheme.len()].copy_from_slice(b"x--");
    }
    scheme.is_some()
}

fn mend_coded(value: &mut [u8]) -> bool {
    let Some(first) = value.first_chunk_mut::<8>() else { return false };
    let bits = u64::from_be_bytes(*first);
    for (scheme, length) in SCHEMES {
        let behind = 64 - length - BEHIND.1;
        if bits >> behind == scheme << BEHIND.1 | BEHIND.0 {
            *first = (bits ^ (BEHIND.0 ^ INSTEAD) << behind).to_be_bytes();
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
        let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
        [&length[1..], &[kind, 4, 0, 0, 0, 1], payload].concat()
    }

    fn mended(value: &[u8], coded: u8) -> Vec<u8> {
        let head = [&[0x83, 0x41, u8::try_from(value.len()).unwrap() | coded], value, &[0x86]].concat();
        let mut bytes = [PREFACE, &frame(4, &[]), &frame(1, &head), &frame(0, b"http://")].concat();
        let length = bytes.len();
        assert!(Authority::new().mend(&mut bytes));
        assert!(bytes.ends_with(b"http://") && bytes.len() == length);
        bytes[PREFACE.len() + 2 * FRAME_HEAD + 3..][..value.len()].to_vec()
    }

    #[test]
    fn a_url_becomes_a_name_of_the_same_length() {
        assert_eq!(mended(b"http://127.0.0.1:2379", 0), b"httpx--127.0.0.1:2379");
        assert_eq!(mended(b"https://a:1", 0), b"httpsx--a:1");
        assert_eq!(mended(b"127.0.0.1:2379", 0), b"127.0.0.1:2379");
        // `http://127.0.0.1:2379` in HPACK's Huffman code, as etcdctl sends it.
        let coded = [0x9d, 0x29, 0xae, 0xe3, 0x0c, 0x04, 0x4e, 0xae, 0x05, 0xc0, 0xb8, 0x6e, 0x09, 0x97, 0x5f];
        let expected = bits(&coded, 22, 0b111_1001_0101_1001_0110, 19);
        assert_eq!(mended(&coded, 0x80), expected);
    }

    fn bits(bytes: &[u8], from: usize, instead: u64, length: usize) -> Vec<u8> {
        let mut bytes = bytes.to_vec();
        for at in 0..length {
            let bit = u8::try_from(instead >> (length - 1 - at) & 1).unwrap();
            let (byte, shift) = ((from + at) / 8, 7 - (from + at) % 8);
            bytes[byte] = bytes[byte] & !(1 << shift) | bit << shift;
        }
        bytes
    }

    #[test]
    fn pieces_and_other_protocols_do_no_harm() {
        let head = [&[0x41, 21][..], b"http://127.0.0.1:2379"].concat();
        let whole = [PREFACE, &frame(4, &[0; 6]), &frame(1, &head)].concat();
        for cut in 0..whole.len() {
            let (mut first, mut second) = (whole[..cut].to_vec(), whole[cut..].to_vec());
            let mut authority = Authority::new();
            if !authority.mend(&mut first) {
                authority.mend(&mut second);
            }
            assert_eq!(first.len() + second.len(), whole.len());
        }
    }
}
