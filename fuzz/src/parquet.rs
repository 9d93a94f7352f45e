//! Data files.

use bytes::Bytes;
use s3mq::fuzz::decode;

use super::memory::max_bytes;

/// The memory limit for the decoded rows of a part and the largest page. A page's header states its
/// decompressed size, up to 2 GiB, and the Parquet crate allocates that much without checking it.
/// An array of variable-sized values may likewise grow to what its offsets can count.
const MAX_BYTES: usize = 5 << 30;

/// A file decodes or is refused with a reason, and neither takes more memory than it may.
pub fn check(file: &[u8]) {
    let file = Bytes::copy_from_slice(file);
    let (decoded, bytes) = max_bytes(|| decode(file.clone()));
    assert!(
        bytes <= MAX_BYTES,
        "{bytes} bytes for a file of {}",
        file.len()
    );
    if let Err(error) = &decoded {
        assert!(!error.is_empty());
    }
}
