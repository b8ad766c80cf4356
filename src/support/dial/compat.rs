//! The released names of this crate's renamed methods. New code must not use them.

use crate::{ClientTls, TlsError, Wire, renamed_methods};
use std::path::Path;

renamed_methods! { Wire:
    #[must_use] fn shown_key(self: &Self) -> Option<u128> = peer_key_hash;
}

renamed_methods! { ClientTls:
    fn trusting_nobody() -> Result<Self, TlsError> = with_no_roots;
    #[must_use] fn http1(self: &Self) -> Self = to_http1;
}

renamed_methods! { TlsError:
    #[must_use] fn of(path: &Path, why: impl std::fmt::Display) -> Self = for_file;
}
