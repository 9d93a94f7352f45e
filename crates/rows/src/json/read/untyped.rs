//! Reading JSON that no schema describes.

use serde_json::value::RawValue;

use super::{Parser, read_line};
use crate::column::Column;
use crate::error::RowError;
use crate::number::Digits;
use crate::room::Room;
use crate::value::Value;

/// Parses a text that consists of one JSON number.
pub(crate) fn number(text: &str) -> Option<Value<'_>> {
    let mut parser = Parser {
        text,
        at: 0,
        room: &mut Room::unlimited(),
    };
    let number = parser.number().ok()?;
    (parser.at == text.len()).then_some(number)
}

pub(crate) fn is_valid(text: &str) -> bool {
    serde_json::from_str::<&RawValue>(text).is_ok()
}

/// Parses a JSON line without a schema. Objects and arrays that are nested deeper than `levels` are
/// replaced by empty lists.
pub(crate) fn read_untyped(line: &[u8], levels: usize) -> Result<Value<'_>, RowError> {
    read_line(line, &mut Room::unlimited(), |parser| parser.tree(levels))
}

/// Turns a number into an integer or a double, if printing that integer or double would give the
/// same digits.
fn narrowed(value: Value<'_>) -> Value<'_> {
    let Value::Number(text) = &value else {
        return value;
    };
    if let Ok(integer) = text.parse() {
        return Value::Integer(integer);
    }
    match text.parse() {
        Ok(double) if is_printed_as(double, &value) => Value::Double(double),
        _ => value,
    }
}

/// Whether a common way to print `double` gives the digits of `number`.
fn is_printed_as(double: f64, number: &Value<'_>) -> bool {
    let Some(digits) = Digits::of(number) else {
        return false;
    };
    let has_same_digits = |other: Value<'_>| Digits::of(&other).as_ref() == Some(&digits);
    if has_same_digits(Value::Double(double)) {
        return true;
    }

    // If a double lies halfway between two shortest spellings, some writers choose the even
    // spelling and others the larger. C's `%.17g` and NumPy's `%.18e` print more digits than the
    // double needs.
    let spellings = [
        format!("{double:e}"),
        format!("{double:.16e}"),
        format!("{double:.18e}"),
    ];
    spellings
        .into_iter()
        .any(|text| has_same_digits(Value::Number(text.into())))
}

impl<'a> Parser<'a, '_> {
    /// Reads the next value to a depth of `levels`.
    fn tree(&mut self, levels: usize) -> Result<Value<'a>, RowError> {
        match self.peek() {
            Some(b'{' | b'[') if levels == 0 => {
                self.compact()?;
                Ok(Value::List(Vec::new()))
            }
            Some(b'[') => {
                let mut items = Vec::new();
                self.items(b']', |parser| {
                    items.push(parser.tree(levels - 1)?);
                    Ok(())
                })?;
                Ok(Value::List(items))
            }
            Some(b'{') => {
                let mut fields = Vec::new();
                self.items(b'}', |parser| {
                    let name = parser.name()?;
                    let value = parser
                        .tree(levels - 1)
                        .map_err(|error| error.in_field(&name))?;
                    fields.push((name, value));
                    Ok(())
                })?;
                Ok(Value::Struct(fields))
            }
            _ => self.scalar().map(narrowed),
        }
    }

    /// Pushes an object or an array to a column of JSON.
    #[cold]
    pub(super) fn push_text(&mut self, column: &mut Column) -> Result<(), RowError> {
        column.push_bytes(&self.compact()?, self.room)
    }

    /// Reads the next value, and returns its JSON without white space. This function doesn't
    /// recurse, because the value may be nested to any depth.
    fn compact(&mut self) -> Result<Vec<u8>, RowError> {
        let mut json = Vec::new();
        // This stack has the closing bracket of each object and array that is open.
        let mut ends = Vec::new();
        loop {
            if ends.last() == Some(&b'}') {
                Value::Text(self.name()?).write_json(&mut json);
                json.push(b':');
            }
            if let Some(start @ (b'{' | b'[')) = self.peek() {
                self.at += 1;
                json.push(start);
                ends.push(if start == b'{' { b'}' } else { b']' });
                if self.peek() != ends.last().copied() {
                    continue;
                }
            } else {
                self.scalar()?.write_json(&mut json);
            }

            while let Some(&end) = ends.last()
                && self.take(end)
            {
                ends.pop();
                json.push(end);
            }
            let Some(end) = ends.last() else {
                return Ok(json);
            };
            if !self.take(b',') {
                return Err(self.expected(&format!("`,` or `{}`", char::from(*end))));
            }
            json.push(b',');
        }
    }

    fn scalar(&mut self) -> Result<Value<'a>, RowError> {
        match self.peek() {
            Some(b'"') => self.string().map(Value::Text),
            Some(b'0'..=b'9') => self.number(),
            _ => self.word_or_negative(),
        }
    }
}
