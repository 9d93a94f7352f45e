//! Decompresses and decodes input as a stream, and refuses well-known formats that aren't text.

use std::io::{self, Cursor, Read};

use encoding_rs_io::DecodeReaderBytesBuilder;
use flate2::read::MultiGzDecoder;

use super::{PayloadFormat, invalid};

#[derive(Clone, Copy)]
enum Encoding {
    Gzip,
    /// A format that is refused. The text says what it is, and what to do about it.
    Refused(&'static str),
}

/// The magic bytes that each format begins with. They can't be confused with a length-prefixed
/// record: read as a length, each signature exceeds the maximum message size.
const SIGNATURES: [(&[u8], Encoding); 14] = [
    (b"\x1f\x8b\x08", Encoding::Gzip),
    (
        b"\xff\xfe\0\0",
        Encoding::Refused("UTF-32 text; save it as UTF-8"),
    ),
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
/// order mark. Text without such a mark passes unchanged, and so do binary records.
pub(crate) fn decoded<'a>(
    source: impl Read + 'a,
    format: PayloadFormat,
) -> io::Result<Box<dyn Read + 'a>> {
    let mut sniffed = sniff(Box::new(source))?;
    if let Some(Encoding::Gzip) = sniffed.encoding {
        let decompressed = Gzip(MultiGzDecoder::new(sniffed.source));
        sniffed = sniff(Box::new(decompressed))?;
    }

    let Sniffed { encoding, source } = sniffed;
    match encoding {
        None if format == PayloadFormat::LengthPrefixed => Ok(source),
        None => {
            let mut decoder = DecodeReaderBytesBuilder::new();
            decoder.utf8_passthru(true).strip_bom(true);
            Ok(Box::new(decoder.build(source)))
        }
        Some(Encoding::Gzip) => Err(invalid(
            "it is compressed with gzip twice; decompress it first",
        )),
        Some(Encoding::Refused(what)) => Err(invalid(format!("it is {what}"))),
    }
}

/// A stream whose first bytes have been compared with the [`SIGNATURES`].
struct Sniffed<'a> {
    encoding: Option<Encoding>,
    /// The whole stream.
    source: Box<dyn Read + 'a>,
}

/// Detects the encoding of `source`. Reads only while a signature can still match, so that this adds
/// no wait to a pipe. The decoder after it still waits for three bytes, the length of a byte order
/// mark, so a first line of one character is held back.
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

/// Wraps the gzip decoder so that its errors mention gzip.
struct Gzip<R>(MultiGzDecoder<R>);

impl<R: Read> Read for Gzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| {
            io::Error::new(error.kind(), format!("cannot decompress its gzip: {error}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::Compression;
    use flate2::read::GzEncoder;

    /// Reads a byte at a time, which cuts every character in two.
    fn text_of(file: &[u8]) -> io::Result<Vec<u8>> {
        let mut source = decoded(file, PayloadFormat::Lines)?;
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
    fn bytes_without_a_mark_pass_unchanged() {
        assert_eq!(text_of(b"caf\xe9\0\xff").unwrap(), b"caf\xe9\0\xff");
    }

    #[test]
    fn decoding_errors_name_the_encoding() {
        for (file, name) in [
            (b"\x28\xb5\x2f\xfd...".as_slice(), "zstd"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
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
