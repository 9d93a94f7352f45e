//! Messages of bytes in Parquet's plain encoding, so that their buffer can be uploaded as it is.

use crc32fast::Hasher;

/// Each message follows its length, which is little-endian and takes this many bytes.
pub(crate) const LENGTH_BYTES: usize = size_of::<u32>();

/// The checksum is updated after this many new bytes. They are then still in the processor's cache,
/// where hashing is several times as fast.
const CHECKSUM_STEP_BYTES: usize = 64 << 10;

#[derive(Clone, Debug)]
pub(crate) struct PlainPage {
    pub(super) values: Vec<u8>,
    /// The offset at which each message ends, after a leading 0.
    pub(super) offsets: Vec<i32>,
    /// The CRC-32 of the first `hashed_bytes` of `values`.
    crc: u32,
    hashed_bytes: usize,
}

impl PlainPage {
    pub(super) fn with_capacity(messages: usize, bytes: usize) -> Self {
        let mut offsets = Vec::with_capacity(messages + 1);
        offsets.push(0);
        Self {
            values: Vec::with_capacity(bytes + LENGTH_BYTES * messages),
            offsets,
            crc: 0,
            hashed_bytes: 0,
        }
    }

    /// Adds the message that `write` appends to the buffer.
    #[inline]
    pub(super) fn push_with(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let start = self.values.len();
        self.values.extend_from_slice(&[0; LENGTH_BYTES]);
        write(&mut self.values);
        if let Some((length, message)) = self.values[start..].split_first_chunk_mut() {
            *length = (message.len() as u32).to_le_bytes();
        }
        // If this overflows, encoding refuses the page before it uses the offsets.
        self.offsets.push(self.values.len() as i32);

        if self.values.len() - self.hashed_bytes >= CHECKSUM_STEP_BYTES {
            self.crc = self.checksum().finalize();
            self.hashed_bytes = self.values.len();
        }
    }

    /// The CRC-32 of the whole buffer.
    pub(super) fn checksum(&self) -> Hasher {
        let mut crc = Hasher::new_with_initial_len(self.crc, self.hashed_bytes as u64);
        crc.update(&self.values[self.hashed_bytes..]);
        crc
    }

    pub(super) fn message(&self, index: usize) -> &[u8] {
        let start = self.offsets[index] as usize + LENGTH_BYTES;
        &self.values[start..self.offsets[index + 1] as usize]
    }

    /// The number of messages.
    #[inline]
    pub(super) fn len(&self) -> usize {
        self.offsets.len() - 1
    }

    /// The size of the messages, without their lengths.
    #[inline]
    pub(super) fn message_bytes(&self) -> usize {
        self.values.len() - LENGTH_BYTES * self.len()
    }
}
