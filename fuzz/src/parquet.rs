//! Data files.

use bytes::Bytes;
use s3mq::fuzz::decode;

use super::memory::max_bytes;

/// What the decoded rows of a part and the largest page may come to: the header of a page says how many bytes it is
/// once it is decompressed, up to 2 GiB, and the Parquet crate gives it those before it looks. So does an array of
/// values of unknown size, up to what its offsets can count.
const MAX_BYTES: usize = 5 << 30;

/// A file decodes or is refused with a reason, and neither takes more memory than it may.
pub fn check(file: &[u8]) {
    let file = Bytes::copy_from_slice(file);
    let (decoded, bytes) = max_bytes(|| decode(file.clone()));
    assert!(bytes <= MAX_BYTES, "{bytes} bytes for a file of {}", file.len());
    if let Err(error) = &decoded {
        assert!(!error.is_empty());
    }
}
