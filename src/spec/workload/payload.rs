//! The content of a message: its due time as decimal Unix seconds, `1724403133.066217`, and, if a
//! larger size is asked for, a space and padding.

use clap::ValueEnum;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What fills a message up to its size.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Padding {
    /// The alphabet over and over
    Text,
    /// Random bytes other than line breaks, which don't compress
    #[default]
    Random,
}

/// The length of the timestamp at the start of each message, in bytes.
pub(crate) const STAMP_BYTES: usize = 17;

/// Writes messages into a buffer, without allocating memory for each.
#[derive(Debug)]
pub(crate) struct Payload {
    /// Bytes after the stamp, including the space.
    padding_bytes: usize,
    /// The bytes that padding is copied from.
    pool: Vec<u8>,
    /// Fills `pool` with random padding; `None` if all messages have the same padding.
    random: Option<SmallRng>,
    /// Where in `pool` the next message's padding begins.
    position: usize,
    noise: Option<Noise>,
    /// The Unix time in the first ten digits of `stamp`, in whole seconds.
    second: i64,
    /// The last stamp that was written.
    stamp: [u8; STAMP_BYTES],
}

/// Random bytes at the end of a message. They are generated anew for each message, so that they
/// don't compress.
#[derive(Debug)]
struct Noise {
    bytes: usize,
    random: SmallRng,
}

/// Random padding repeats after this many bytes, because copying is quicker than drawing. That is
/// far beyond the window of compressors.
const RANDOM_POOL_BYTES: usize = 8 << 20;

/// The highest compression ratio that the user may request. Compressors don't exceed it unless the
/// messages are identical.
pub(crate) const MAX_COMPRESSION_RATIO: f64 = 1000.0;
/// The approximate compressed size of a message, apart from its random bytes. It covers the
/// timestamp, and a back-reference to the padding that all messages share.
const COMPRESSED_STAMP_BYTES: f64 = 6.0;
/// With a compression ratio, the shared padding repeats after this many bytes, which is well within
/// every compressor's window.
const PERIOD_BYTES: usize = 1024;

impl Payload {
    /// Creates a writer of messages of `size` bytes. If `size` is `None` or below [`STAMP_BYTES`],
    /// a message is just its timestamp.
    pub(crate) fn new(size: Option<usize>, padding: Padding, seed: u64) -> Self {
        let padding_bytes = size.unwrap_or(0).saturating_sub(STAMP_BYTES);
        let random = SmallRng::seed_from_u64(seed);
        let pool = match padding {
            Padding::Text => (b'a'..=b'z').cycle().take(padding_bytes).collect(),
            Padding::Random => Vec::new(),
        };
        Self {
            padding_bytes,
            pool,
            random: (padding == Padding::Random).then_some(random),
            position: 0,
            noise: None,
            second: i64::MIN,
            stamp: [b'.'; STAMP_BYTES],
        }
    }

    /// Like [`new`](Self::new), but the messages compress by about `compression_ratio`, if one is
    /// given.
    ///
    /// With a ratio, the padding has two parts. The first is the same in all messages, like the
    /// field names of real messages, and every codec stores it only once per batch. The second is
    /// random bytes, which no codec can shrink.
    pub(crate) fn with_ratio(
        size: Option<usize>,
        padding: Padding,
        compression_ratio: Option<f64>,
        seed: u64,
    ) -> Self {
        let Some(ratio) = compression_ratio else {
            return Self::new(size, padding, seed);
        };
        let plain = Self::new(size, Padding::Text, seed);

        let compressed_bytes = plain.message_bytes() as f64 / ratio;
        let wanted_noise_bytes = (compressed_bytes - COMPRESSED_STAMP_BYTES).round() as usize;
        // The noise must not overwrite the space after the stamp.
        let max_noise_bytes = plain.padding_bytes.saturating_sub(1);
        let noise = Noise {
            bytes: wanted_noise_bytes.min(max_noise_bytes),
            random: SmallRng::seed_from_u64(!seed),
        };

        // A fixed seed gives all producers the same shared part, because their messages may end up
        // in the same file.
        let mut shared = [0; PERIOD_BYTES];
        fill_with_noise(&mut SmallRng::seed_from_u64(0), &mut shared);
        let repeated = shared.into_iter().cycle();
        Self {
            pool: repeated.take(plain.padding_bytes).collect(),
            noise: Some(noise),
            ..plain
        }
    }

    /// Estimates the compressed size of a generated message, as a fraction of its `size`.
    pub(crate) fn compressed_share(size: usize, compression_ratio: f64) -> f64 {
        compression_ratio
            .recip()
            .max(COMPRESSED_STAMP_BYTES / size as f64)
    }

    /// Bytes of each message, as long as Unix seconds have ten digits (until 2286).
    pub(crate) fn message_bytes(&self) -> usize {
        STAMP_BYTES + self.padding_bytes
    }

    /// Appends a message that is due at `due_us` Unix microseconds.
    pub(crate) fn write(&mut self, due_us: i64, into: &mut Vec<u8>) {
        self.write_stamp(due_us, into);
        if self.padding_bytes > 0 {
            self.write_padding(into);
        }
    }

    /// Appends the due time. The digits of the whole seconds are cached, since they rarely change.
    #[inline]
    fn write_stamp(&mut self, due_us: i64, into: &mut Vec<u8>) {
        let second = due_us.div_euclid(1_000_000);
        let micros = due_us.rem_euclid(1_000_000);
        if !(1_000_000_000..10_000_000_000).contains(&second) {
            // Before 2001 and after 2286, Unix seconds don't have ten digits.
            into.extend_from_slice(format!("{second}.{micros:06}").as_bytes());
            return;
        }

        if second != self.second {
            self.second = second;
            self.stamp[..10].copy_from_slice(second.to_string().as_bytes());
        }
        into.extend_from_slice(&self.stamp);
        // The microseconds are written in place, since copying them would take longer.
        let mut rest = micros as u32;
        for digit in into.iter_mut().rev().take(6) {
            *digit = b'0' + (rest % 10) as u8;
            rest /= 10;
        }
    }

    /// Appends a space and a slice of the pool. If `noise` is set, random bytes then overwrite the
    /// end of the message.
    #[inline]
    fn write_padding(&mut self, into: &mut Vec<u8>) {
        into.push(b' ');
        let length = self.padding_bytes - 1;
        let start = self.position;
        if let Some(random) = &mut self.random {
            let end = start + length;
            // The pool is filled during its first use, so that the first message isn't late.
            if self.pool.len() < end {
                self.pool.resize(end, 0);
                fill_with_noise(random, &mut self.pool[start..]);
            }
            self.position = if end < RANDOM_POOL_BYTES { end } else { 0 };
        }
        into.extend_from_slice(&self.pool[start..start + length]);

        if let Some(noise) = &mut self.noise {
            let noise_start = into.len() - noise.bytes;
            fill_with_noise(&mut noise.random, &mut into[noise_start..]);
        }
    }
}

/// Fills `bytes` with random bytes other than line breaks, so that `s3mq receive` still prints each
/// message on one line.
#[inline(never)]
fn fill_with_noise(random: &mut SmallRng, bytes: &mut [u8]) {
    random.fill_bytes(bytes);
    for byte in bytes {
        let is_line_break = matches!(*byte, b'\n' | b'\r');
        *byte = if is_line_break { b' ' } else { *byte };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A message as text, without the high bit of each byte.
    fn message(size: Option<usize>, padding: Padding, due_us: i64) -> String {
        let mut payload = Payload::new(size, padding, 1);
        let mut buffer = Vec::new();
        payload.write(due_us, &mut buffer);
        buffer
            .into_iter()
            .map(|byte| char::from(byte & 127))
            .collect()
    }

    #[test]
    fn a_message_is_its_due_time() {
        assert_eq!(
            message(None, Padding::Text, 1_724_403_133_066_217),
            "1724403133.066217"
        );
        assert_eq!(
            message(None, Padding::Text, 1_724_403_133_000_007),
            "1724403133.000007"
        );
        assert_eq!(
            message(None, Padding::Text, 999_999_999_000_001),
            "999999999.000001"
        );
    }

    #[test]
    fn consecutive_seconds_do_not_share_their_digits() {
        let mut payload = Payload::new(None, Padding::Text, 1);
        let mut buffer = Vec::new();
        for due_us in [
            1_999_999_999_999_999,
            2_000_000_000_000_000,
            2_000_000_000_000_001,
        ] {
            payload.write(due_us, &mut buffer);
        }
        assert_eq!(
            buffer,
            b"1999999999.9999992000000000.0000002000000000.000001"
        );
    }

    #[test]
    fn each_codec_shrinks_messages_by_their_compression_ratio() {
        use s3mq_queue::DataCompression;
        use s3mq_queue::measure::{Batch, DataFormat};

        for (size, ratio) in [
            (100, 3.0),
            (300, 1.2),
            (300, 6.0),
            (1000, 8.0),
            (100_000, 4.0),
        ] {
            for compression in [DataCompression::Lz4, DataCompression::Zstd] {
                let mut payload = Payload::with_ratio(Some(size), Padding::Random, Some(ratio), 1);
                let count = 500_000 / size;
                let mut batch = Batch::with_capacity(count, 0);
                for number in 0..count {
                    batch.push_with(|into| {
                        payload.write(1_724_403_133_066_217 + 167 * number as i64, into)
                    });
                    let message = batch.message(number);
                    assert_eq!(message.len(), size);
                    assert!(!message.contains(&b'\n'));
                    assert!(super::super::due_us(message).is_some());
                }

                let file = batch
                    .file_bytes(DataFormat {
                        compression,
                        ..DataFormat::default()
                    })
                    .unwrap();

                let bytes = file as f64 / count as f64;
                let wanted = size as f64 / ratio;
                assert!(
                    (bytes - wanted).abs() < 5.0 + 0.15 * wanted,
                    "{compression:?}: {bytes}, not {wanted}"
                );
            }
        }
    }

    #[test]
    fn the_default_padding_does_not_compress() {
        use super::super::compression::compression_ratio;
        use s3mq_queue::DataCompression;

        for size in [400, 100_000] {
            let mut payload = Payload::new(Some(size), Padding::default(), 1);
            let mut messages = vec![Vec::new(); 3 * RANDOM_POOL_BYTES / 2 / size];
            for message in &mut messages {
                payload.write(1_724_403_133_066_217, message);
                assert!(!message.contains(&b'\n'));
            }
            for codec in [DataCompression::Lz4, DataCompression::Zstd] {
                let ratio = compression_ratio(&messages, codec).unwrap();
                assert!(ratio < 1.06, "{size} bytes, {codec:?}: {ratio}");
            }
        }
    }

    #[test]
    fn any_size_goes_with_any_compression_ratio() {
        for (size, ratio) in [(17, 1.0), (18, 1.0), (19, 1.0), (19, MAX_COMPRESSION_RATIO)] {
            let mut message = Vec::new();
            Payload::with_ratio(Some(size), Padding::Random, Some(ratio), 1)
                .write(1_724_403_133_066_217, &mut message);

            assert_eq!(message.len(), size, "{size}, {ratio}");
            assert_eq!(
                super::super::due_us(&message),
                Some(1_724_403_133_066_217),
                "{size}, {ratio}"
            );
        }
    }

    #[test]
    fn padding_fills_up_to_the_size() {
        for padding in [Padding::Text, Padding::Random] {
            for size in [17, 18, 19, 100, 1024] {
                let text = message(Some(size), padding, 1_724_403_133_066_217);
                assert_eq!(text.len(), size);
                assert_eq!(Payload::new(Some(size), padding, 1).message_bytes(), size);
                assert!(text.starts_with("1724403133.066217"));
                assert!(size == 17 || text.as_bytes()[17] == b' ');
            }
        }
        assert_ne!(
            message(Some(100), Padding::Random, 1),
            message(Some(100), Padding::Text, 1)
        );
    }
}
