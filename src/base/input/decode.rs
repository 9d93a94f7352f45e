//! Recognizes compression and text encodings by their first bytes, and decodes them as a stream.

use std::collections::VecDeque;
use std::io::{self, Cursor, Read};

use flate2::read::MultiGzDecoder;

use super::{RecordFormat, invalid};

#[derive(Clone, Copy)]
enum Encoding {
    Gzip,
    Utf8,
    /// UTF-16, with the function that reads a code unit in its byte order.
    Utf16(fn([u8; 2]) -> u16),
    /// A format that is refused. The text says what it is, and what to do about it.
    Refused(&'static str),
}

/// The magic bytes that each format begins with. They can't be confused with a length-prefixed
/// record: read as a length, each signature exceeds the maximum message size.
const SIGNATURES: [(&[u8], Encoding); 17] = [
    (b"\x1f\x8b\x08", Encoding::Gzip),
    (b"\xef\xbb\xbf", Encoding::Utf8),
    (
        b"\xff\xfe\0\0",
        Encoding::Refused("UTF-32 text; save it as UTF-8"),
    ),
    (b"\xff\xfe", Encoding::Utf16(u16::from_le_bytes)),
    (b"\xfe\xff", Encoding::Utf16(u16::from_be_bytes)),
    (
        b"\x28\xb5\x2f\xfd",
        Encoding::Refused("compressed with zstd; decompress it first"),
    ),
    (
        b"\xfd7zXZ\0",
        Encoding::Refused("compressed with xz; decompress it first"),
    ),
    (
        b"\x04\x22\x4d\x18",
        Encoding::Refused("compressed with lz4; decompress it first"),
    ),
    (
        b"BZh91AY&SY",
        Encoding::Refused("compressed with bzip2; decompress it first"),
    ),
    (
        b"\xff\x06\0\0sNaPpY",
        Encoding::Refused("compressed with snappy; decompress it first"),
    ),
    (
        b"7z\xbc\xaf",
        Encoding::Refused("a 7z archive; extract it first"),
    ),
    (
        b"\xd0\xcf\x11\xe0",
        Encoding::Refused("a spreadsheet or another Office file; export it as text first"),
    ),
    (
        b"ARROW1\0",
        Encoding::Refused("an Arrow file; export its rows as lines first"),
    ),
    (
        b"%PDF-1.",
        Encoding::Refused("a PDF file; send it as one record in the format `length-prefixed`"),
    ),
    (
        b"PK\x03\x04",
        Encoding::Refused("a zip archive or a spreadsheet; extract or export it first"),
    ),
    (
        b"PAR1\x15",
        Encoding::Refused("a Parquet file; export its rows as lines first"),
    ),
    (
        b"Obj\x01",
        Encoding::Refused("an Avro file; export its records as lines first"),
    ),
];

/// Wraps `source` in a reader that decompresses gzip, and converts text to UTF-8 without a byte
/// order mark. Input with no known signature passes unchanged.
pub(crate) fn decoded<'a>(
    source: impl Read + 'a,
    format: impl Into<RecordFormat>,
) -> io::Result<Box<dyn Read + 'a>> {
    let expects_text = format.into() != RecordFormat::LengthPrefixed;
    let mut sniffed = sniff(Box::new(source))?;
    if let Some(Encoding::Gzip) = sniffed.encoding {
        let decompressed = Gzip(MultiGzDecoder::new(sniffed.source));
        sniffed = sniff(Box::new(decompressed))?;
    }

    let Sniffed { encoding, source } = sniffed;
    match encoding {
        None if expects_text => refuse_unmarked_utf16(source),
        None => Ok(source),
        Some(Encoding::Gzip) => Err(invalid(
            "it is compressed with gzip twice; decompress it first",
        )),
        Some(Encoding::Refused(what)) => Err(invalid(format!("it is {what}"))),
        Some(_) if !expects_text => Err(invalid("it is text; use the format `lines`")),
        Some(Encoding::Utf8) => Ok(source),
        Some(Encoding::Utf16(read_unit)) => Ok(Box::new(Utf16 {
            source,
            read_unit,
            raw: Vec::new(),
            text: VecDeque::new(),
        })),
    }
}

/// A stream whose first bytes have been compared with the [`SIGNATURES`].
struct Sniffed<'a> {
    encoding: Option<Encoding>,
    /// The whole stream, except for a byte order mark.
    source: Box<dyn Read + 'a>,
}

/// Detects the encoding of `source`. Reads only while a signature can still match, so that a short
/// first message in a pipe isn't held back.
fn sniff<'a>(mut source: Box<dyn Read + 'a>) -> io::Result<Sniffed<'a>> {
    let mut head = Vec::new();
    while is_incomplete_signature(&head) {
        if read_one_byte(&mut source, &mut head)? == 0 {
            // The source isn't read again, since a terminal would wait for a second end of input.
            source = Box::new(io::empty());
            break;
        }
    }

    let found = SIGNATURES
        .into_iter()
        .find(|(bytes, _)| head.starts_with(bytes));
    if let Some((mark, Encoding::Utf8 | Encoding::Utf16(_))) = found {
        head.drain(..mark.len());
    }
    Ok(Sniffed {
        encoding: found.map(|(_, encoding)| encoding),
        source: Box::new(Cursor::new(head).chain(source)),
    })
}

/// Whether more bytes could make `head` one of the [`SIGNATURES`].
fn is_incomplete_signature(head: &[u8]) -> bool {
    SIGNATURES
        .iter()
        .any(|(bytes, _)| bytes.len() > head.len() && bytes.starts_with(head))
}

/// Appends the next byte of `source` to `bytes`. Like a read, it returns 0 at the end.
fn read_one_byte(source: &mut impl Read, bytes: &mut Vec<u8>) -> io::Result<usize> {
    source.take(1).read_to_end(bytes)
}

/// Refuses UTF-16 text without a byte order mark, which is recognized by two leading ASCII
/// characters in UTF-16. Like [`sniff`], this reads only while a match is still possible.
fn refuse_unmarked_utf16<'a>(mut source: Box<dyn Read + 'a>) -> io::Result<Box<dyn Read + 'a>> {
    let mut head = Vec::new();
    while may_be_ascii_in_utf16(&head) {
        if head.len() == 4 {
            return Err(invalid(
                "it is UTF-16 text without a byte order mark; save it as UTF-8",
            ));
        }
        if read_one_byte(&mut source, &mut head)? == 0 {
            return Ok(Box::new(Cursor::new(head)));
        }
    }
    Ok(Box::new(Cursor::new(head).chain(source)))
}

/// Whether `bytes` alternate between an ASCII character and zero.
fn may_be_ascii_in_utf16(bytes: &[u8]) -> bool {
    let has_one_zero = |pair: &[u8]| (pair[0] == 0) != (pair[1] == 0);
    bytes.is_ascii() && bytes.windows(2).all(has_one_zero)
}

/// Wraps the gzip decoder so that its errors mention gzip.
struct Gzip<R>(MultiGzDecoder<R>);

impl<R: Read> Read for Gzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| {
            io::Error::new(error.kind(), format!("cannot decompress its gzip: {error}"))
        })
    }
}

/// Converts UTF-16 to UTF-8.
struct Utf16<R> {
    source: R,
    read_unit: fn([u8; 2]) -> u16,
    /// The beginning of a character whose end isn't read yet.
    raw: Vec<u8>,
    /// UTF-8 that the caller hasn't read yet.
    text: VecDeque<u8>,
}

impl<R> Utf16<R> {
    /// Converts the whole characters of `raw`, and moves them to `text`.
    fn decode_whole_characters(&mut self) -> io::Result<()> {
        let (byte_pairs, _) = self.raw.as_chunks();
        let mut units: Vec<u16> = byte_pairs.iter().copied().map(self.read_unit).collect();
        // A trailing first half of a surrogate pair stays in `raw` until its second half is read.
        units.pop_if(|last| (0xd800..0xdc00).contains(last));
        self.raw.drain(..2 * units.len());

        let text = String::from_utf16(&units).map_err(|_| damaged_utf16())?;
        self.text = text.into_bytes().into();
        Ok(())
    }
}

impl<R: Read> Read for Utf16<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.text.is_empty() && !buffer.is_empty() {
            match self.source.read(buffer)? {
                0 if self.raw.is_empty() => break,
                0 => return Err(damaged_utf16()),
                count => self.raw.extend_from_slice(&buffer[..count]),
            }
            self.decode_whole_characters()?;
        }
        self.text.read(buffer)
    }
}

fn damaged_utf16() -> io::Error {
    invalid("it is damaged UTF-16 text; save it as UTF-8")
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::Compression;
    use flate2::read::GzEncoder;

    /// Reads a byte at a time, which cuts every character in two.
    fn text_of(file: &[u8]) -> io::Result<Vec<u8>> {
        let mut source = decoded(file, RecordFormat::Lines)?;
        let mut text = Vec::new();
        while read_one_byte(&mut source, &mut text)? > 0 {}
        Ok(text)
    }

    fn gzip(content: &[u8]) -> Vec<u8> {
        let mut file = Vec::new();
        GzEncoder::new(content, Compression::fast())
            .read_to_end(&mut file)
            .unwrap();
        file
    }

    #[test]
    fn text_is_the_same_however_it_was_saved() {
        for text in ["", "P", "PAR1 \u{e9}\n\u{1f980}\n"] {
            let marked = format!("\u{feff}{text}");
            let little = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for file in [text.into(), marked.into_bytes(), little, big] {
                assert_eq!(text_of(&file).unwrap(), text.as_bytes());
                assert_eq!(text_of(&gzip(&file)).unwrap(), text.as_bytes());
            }
        }
        assert_eq!(text_of(&[gzip(b"a"), gzip(b"b")].concat()).unwrap(), b"ab");
    }

    #[test]
    fn decoding_errors_name_the_encoding() {
        for (file, name) in [
            (b"\x28\xb5\x2f\xfd...".as_slice(), "zstd"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
            (b"\xff\xfea\0b", "UTF-16"),
            (b"a\0\n\0", "without a byte order mark"),
            (&gzip(b"cut off")[..15], "gzip"),
            (&gzip(&gzip(b"a")), "twice"),
        ] {
            assert!(
                text_of(file).unwrap_err().to_string().contains(name),
                "{name}"
            );
        }
    }
}
