//! A parser that follows the schema and puts each value straight into its column.
//!
//! The parser goes no deeper than the schema does, and stops at the first value that doesn't fit.
//! serde_json is not used, because it keeps the digits of a number only with a Cargo feature that
//! would also affect every other user of that crate.

pub(super) mod untyped;

use std::borrow::Cow;

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

use crate::column::{Column, not_a_pair};
use crate::error::RowError;
use crate::room::Room;
use crate::schema::Kind;
use crate::value::Value;

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

pub(crate) fn without_bom(text: &[u8]) -> &[u8] {
    text.trim_prefix("\u{feff}".as_bytes())
}

/// Parses a line, and adds its row to `rows`.
pub(crate) fn read(line: &[u8], rows: &mut Column, room: &mut Room) -> Result<(), RowError> {
    read_line(line, room, |parser| parser.value(rows))
}

/// Calls `read` to parse a line that must consist of one JSON object.
#[inline]
fn read_line<'a, T>(
    line: &'a [u8],
    room: &mut Room,
    read: impl FnOnce(&mut Parser<'a, '_>) -> Result<T, RowError>,
) -> Result<T, RowError> {
    let text = str::from_utf8(without_bom(line)).map_err(|error| {
        RowError::new(format!("invalid UTF-8 at byte {}", error.valid_up_to() + 1))
    })?;
    let mut parser = Parser { text, at: 0, room };
    if parser.peek() != Some(b'{') {
        return Err(parser.expected("an object"));
    }
    let row = read(&mut parser)?;
    if parser.peek().is_some() {
        return Err(parser.expected("the end of the line"));
    }
    Ok(row)
}

/// Interprets a JSON string for a column of type `kind`. For a binary column, it decodes base64.
#[inline]
fn from_string(kind: Kind, text: Cow<'_, str>) -> Value<'_> {
    match kind {
        Kind::Binary => match BASE64.decode(&*text) {
            Ok(bytes) => Value::Bytes(bytes.into()),
            Err(_) => Value::Text(text),
        },
        _ => Value::Text(text),
    }
}

/// Like `from_string`, for the key of a map. JSON writes every key as a string, even a number or a
/// boolean.
fn from_key(kind: Kind, text: Cow<'_, str>) -> Value<'_> {
    match kind {
        Kind::Boolean => text.parse().map_or(Value::Text(text), Value::Boolean),
        _ if kind.is_integer_or_float() => Value::Number(text),
        _ => from_string(kind, text),
    }
}

struct Parser<'a, 'r> {
    text: &'a str,
    /// The index of the next byte.
    at: usize,
    room: &'r mut Room,
}

impl<'a> Parser<'a, '_> {
    #[cold]
    fn expected(&self, what: &str) -> RowError {
        match self.byte() {
            Some(_) => RowError::new(format!(
                "invalid JSON: expected {what} at byte {}",
                self.at + 1
            )),
            None => RowError::new(format!("invalid JSON: expected {what}, but the line ends")),
        }
    }

    #[inline]
    fn byte(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    #[inline]
    fn skip_white_space(&mut self) {
        while let Some(b' ' | b'\t' | b'\r' | b'\n') = self.byte() {
            self.at += 1;
        }
    }

    /// Skips white space, and returns the next byte without consuming it.
    #[inline]
    fn peek(&mut self) -> Option<u8> {
        self.skip_white_space();
        self.byte()
    }

    /// Skips white space, consumes `byte` if it comes next, and returns whether it did.
    #[inline]
    fn take(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.at += usize::from(is_next);
        is_next
    }

    /// Consumes `text` if it comes next, and returns whether it did. White space is not skipped.
    fn take_text(&mut self, text: &str) -> bool {
        let is_next = self.text.as_bytes()[self.at..].starts_with(text.as_bytes());
        if is_next {
            self.at += text.len();
        }
        is_next
    }

    fn value(&mut self, column: &mut Column) -> Result<(), RowError> {
        let kind = column.field.kind;
        let value = match self.peek() {
            Some(b'"') => from_string(kind, self.string()?),
            Some(b'{') => return self.object(column),
            Some(b'[') => return self.array(column),
            Some(b'0'..=b'9') => self.number()?,
            _ => self.word_or_negative()?,
        };
        column.push(&value, self.room)
    }

    #[inline(always)]
    fn word_or_negative(&mut self) -> Result<Value<'a>, RowError> {
        Ok(match self.byte() {
            _ if self.take_text("null") => Value::Null,
            _ if self.take_text("true") => Value::Boolean(true),
            _ if self.take_text("false") => Value::Boolean(false),
            // These three words aren't valid JSON, but Python's `json` module writes them.
            _ if self.take_text("NaN") => Value::Double(f64::NAN),
            _ if self.take_text("Infinity") => Value::Double(f64::INFINITY),
            _ if self.take_text("-Infinity") => Value::Double(f64::NEG_INFINITY),
            Some(b'-') => self.number()?,
            _ => return Err(self.expected("a value")),
        })
    }

    /// Reads from an opening bracket to the closing bracket `end`, and calls `item` to read each
    /// item in between.
    #[inline]
    fn items(
        &mut self,
        end: u8,
        mut item: impl FnMut(&mut Self) -> Result<(), RowError>,
    ) -> Result<(), RowError> {
        self.at += 1;
        if self.take(end) {
            return Ok(());
        }
        item(self)?;
        while self.take(b',') {
            item(self)?;
        }
        if self.take(end) {
            Ok(())
        } else {
            Err(self.expected(&format!("`,` or `{}`", char::from(end))))
        }
    }

    fn object(&mut self, column: &mut Column) -> Result<(), RowError> {
        let mut next_field = 0;
        match column.field.kind {
            Kind::Struct => self.items(b'}', |parser| {
                parser.skip_white_space();
                // Fields mostly come in the schema's order, so first try the expected name, which
                // needs no parsing.
                let index = match column.children.get(next_field) {
                    Some(next) if parser.take_text(&next.field.json_name) => next_field,
                    _ => column.find_field(&parser.name()?, next_field)?,
                };
                next_field = index + 1;
                column.push_field(index, |field| parser.value(field))
            })?,
            Kind::Map => self.items(b'}', |parser| {
                let key = from_key(column.children[0].field.kind, parser.name()?);
                column.push_key(&key, parser.room)?;
                column.push_value_of(&key, |value| parser.value(value))
            })?,
            _ if column.is_json() => return self.push_text(column),
            _ => return Err(column.refuse("an object")),
        }
        column.close()
    }

    fn array(&mut self, column: &mut Column) -> Result<(), RowError> {
        if !matches!(column.field.kind, Kind::List | Kind::Map) {
            return if column.is_json() {
                self.push_text(column)
            } else {
                Err(column.refuse("a list"))
            };
        }
        let item_bytes = column.field.item_bytes();
        let mut index = 0;
        self.items(b']', |parser| {
            parser.room.take(item_bytes)?;
            let item = match &mut column.children[..] {
                [key, value] => parser.pair(key, value),
                element => parser.value(&mut element[0]),
            };
            item.map_err(|error| error.in_item(index))?;
            index += 1;
            Ok(())
        })?;
        column.close()
    }

    /// Reads a map's entry in the form `[key, value]`.
    fn pair(&mut self, key: &mut Column, value: &mut Column) -> Result<(), RowError> {
        for (before, column) in [(b'[', key), (b',', value)] {
            if !self.take(before) {
                return Err(not_a_pair());
            }
            self.value(column)
                .map_err(|error| error.in_field(column.field.name()))?;
        }
        if self.take(b']') {
            Ok(())
        } else {
            Err(not_a_pair())
        }
    }

    /// Reads a name and the colon after it.
    #[inline]
    fn name(&mut self) -> Result<Cow<'a, str>, RowError> {
        if self.peek() != Some(b'"') {
            return Err(self.expected("a name in double quotes"));
        }
        let name = self.string()?;
        if self.take(b':') {
            Ok(name)
        } else {
            Err(self.expected("`:`"))
        }
    }

    #[inline]
    fn string(&mut self) -> Result<Cow<'a, str>, RowError> {
        self.at += 1;
        let mut text = Cow::Borrowed(self.unescaped());
        while self.byte() != Some(b'"') {
            let text = text.to_mut();
            text.push(self.escaped()?);
            text.push_str(self.unescaped());
        }
        self.at += 1;
        Ok(text)
    }

    /// Consumes the text up to a quote, a backslash or a control character. Scans eight bytes at a
    /// time.
    #[inline]
    fn unescaped(&mut self) -> &'a str {
        const ONES: u64 = u64::MAX / 255;
        let start = self.at;
        while let Some(chunk) = self.text.as_bytes()[self.at..].first_chunk() {
            let word = u64::from_le_bytes(*chunk);
            // `below` compares all eight bytes at once. The lowest set bit of its result is in the
            // first byte that is less than `limit`.
            let below =
                |word: u64, limit: u64| word.wrapping_sub(ONES * limit) & !word & (ONES << 7);
            let equal = |byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
            let found = below(word, 0x20) | equal(b'"') | equal(b'\\');
            self.at += found.trailing_zeros() as usize / 8;
            if found != 0 {
                return &self.text[start..self.at];
            }
        }
        while self
            .byte()
            .is_some_and(|byte| !matches!(byte, ..0x20 | b'"' | b'\\'))
        {
            self.at += 1;
        }
        &self.text[start..self.at]
    }

    fn escaped(&mut self) -> Result<char, RowError> {
        if !self.take_text("\\") {
            return Err(self.expected("a closing quote"));
        }
        let char = match self.byte() {
            Some(byte @ (b'"' | b'\\' | b'/')) => byte.into(),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.code_point(),
            _ => return Err(self.expected("an escape such as \\n or \\\\")),
        };
        self.at += 1;
        Ok(char)
    }

    /// Reads an escape such as `\u00e4`, or a pair of surrogates, starting at the first `u`.
    fn code_point(&mut self) -> Result<char, RowError> {
        self.at += 1;
        let first = self.code_unit()?;
        let second = if (0xD800..0xDC00).contains(&first) && self.take_text("\\u") {
            self.code_unit()?
        } else {
            0
        };
        let char = char::decode_utf16([first, second])
            .next()
            .and_then(Result::ok);
        char.ok_or_else(|| {
            RowError::new(format!(
                "\\u{first:04x} is half of a surrogate pair, which UTF-8 can't store"
            ))
        })
    }

    fn code_unit(&mut self) -> Result<u16, RowError> {
        let digits = self
            .text
            .get(self.at..self.at + 4)
            .filter(|digits| !digits.starts_with('+'));
        let unit = digits.and_then(|digits| u16::from_str_radix(digits, 16).ok());
        let unit = unit.ok_or_else(|| self.expected("four hexadecimal digits"))?;
        self.at += 4;
        Ok(unit)
    }

    #[inline]
    fn number(&mut self) -> Result<Value<'a>, RowError> {
        let start = self.at;
        let is_negative = self.take_text("-");
        let whole = if self.take_text("0") {
            0
        } else {
            self.digits()?
        };
        let whole_end = self.at;
        if self.take_text(".") {
            self.digits()?;
        }
        if let Some(b'e' | b'E') = self.byte() {
            self.at += 1;
            if let Some(b'+' | b'-') = self.byte() {
                self.at += 1;
            }
            self.digits()?;
        }

        // Keep the number as text unless it is a plain integer. More than 19 digits may have
        // overflowed 64 bits, and -0 would lose the sign that a float keeps.
        if self.at > whole_end || self.at - start > 19 || (is_negative && whole == 0) {
            return Ok(Value::Number(self.text[start..self.at].into()));
        }
        Ok(Value::Integer(if is_negative {
            -i128::from(whole)
        } else {
            whole.into()
        }))
    }

    /// Reads one or more digits. Their value wraps around on overflow.
    #[inline]
    fn digits(&mut self) -> Result<u64, RowError> {
        let start = self.at;
        let mut value = 0u64;
        while let Some(digit @ b'0'..=b'9') = self.byte() {
            value = value.wrapping_mul(10).wrapping_add((digit - b'0').into());
            self.at += 1;
        }
        if self.at > start {
            Ok(value)
        } else {
            Err(self.expected("a digit"))
        }
    }
}
