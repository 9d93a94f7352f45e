//! The statistics of a data file, by which readers skip it (Delta protocol, "Per-file Statistics").
//!
//! A wrong bound hides rows, and a missing one only costs time. So a column has both bounds or
//! none, and none unless every reader orders and parses them as we do. Booleans and bytes have only
//! a null count; lists and maps have nothing.

use std::slice;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::*;
use arrow_array::{Array, ArrayAccessor, ArrayRef, RecordBatch};
use arrow_buffer::NullBuffer;

use crate::number::decimal_text;
use crate::schema::{Field, Kind, Schema};
use crate::time::{NANOS_PER_DAY, civil_from_days};
use crate::value::Value;

/// How many characters of a string a bound has.
const MAX_CHARS: usize = 32;

/// The number of rows, and the bounds and null counts of some columns. Each field of a struct is a
/// column.
#[derive(Clone, Debug)]
pub struct Stats {
    schema: Schema,
    rows: u64,
    /// In the schema's order, depth first; `None` for a column without statistics.
    columns: Vec<Option<ColumnStats>>,
}

#[derive(Clone, Debug)]
struct ColumnStats {
    kind: Kind,
    /// The number of nulls, including the rows in which a struct around the column is null.
    nulls: u64,
    bounds: Bounds,
}

#[derive(Clone, Debug, Default)]
enum Bounds {
    /// There is no value yet.
    #[default]
    Empty,
    Between(Bound, Bound),
    Unknown,
}

/// A minimum or a maximum. All bounds of a column have the same variant.
#[derive(Clone, Debug, PartialEq, PartialOrd)]
enum Bound {
    /// An integer, the digits of a decimal, or days or microseconds since 1970.
    Integer(i128),
    Float(f64),
    /// A text, and whether it was shortened.
    Text(String, bool),
}

impl Stats {
    /// How many columns have statistics unless a table says otherwise. A list or a map counts as
    /// one.
    pub const DEFAULT_COLUMNS: usize = 32;

    /// Empty statistics for the first [`Self::DEFAULT_COLUMNS`] columns.
    pub fn new(schema: &Schema) -> Self {
        let mut left = 0..Self::DEFAULT_COLUMNS;
        Self::for_columns(schema, |_| left.next().is_some())
    }

    /// Empty statistics for chosen columns. `is_chosen` gets the path of each column in the
    /// schema's order, such as `["address", "zip"]`.
    pub fn for_columns(schema: &Schema, mut is_chosen: impl FnMut(&[&str]) -> bool) -> Self {
        Self {
            schema: schema.clone(),
            rows: 0,
            columns: choose(&schema.root.children, &[], &mut is_chosen),
        }
    }

    /// Includes the rows of a batch. Panics unless it was built with the schema or conformed to it.
    pub fn add(&mut self, batch: &RecordBatch) {
        self.rows += batch.num_rows() as u64;
        add(
            &self.schema.root.children,
            batch.columns(),
            None,
            &mut self.columns.iter_mut(),
        );
    }

    /// The JSON for the field `stats` of a Delta `add` action.
    pub fn to_json(&self) -> String {
        let section = |name: &'static str, value: Entry| {
            Some((
                name.into(),
                by_name(&self.schema.root.children, &mut self.columns.iter(), value)?,
            ))
        };
        let is_wide = self
            .columns
            .iter()
            .flatten()
            .any(|column| column.bounds.are_wide(column.kind));
        let sections = [
            Some(("numRecords".into(), Value::Integer(self.rows.into()))),
            section("minValues", |column| {
                Some(column.bounds.spelled(column.kind)?.0)
            }),
            section("maxValues", |column| {
                Some(column.bounds.spelled(column.kind)?.1)
            }),
            section("nullCount", |column| {
                Some(Value::Integer(column.nulls.into()))
            }),
            // Without this, a reader may answer `max(column)` with a bound that no row has.
            is_wide.then(|| ("tightBounds".into(), Value::Boolean(false))),
        ];
        let mut json = Vec::new();
        Value::Struct(sections.into_iter().flatten().collect()).write_json(&mut json);
        String::from_utf8_lossy(&json).into_owned()
    }
}

/// The empty statistics of the fields of the struct at `parent`, depth first.
fn choose(
    fields: &[Arc<Field>],
    parent: &[&str],
    is_chosen: &mut dyn FnMut(&[&str]) -> bool,
) -> Vec<Option<ColumnStats>> {
    let mut columns = Vec::new();
    for field in fields {
        let path = [parent, &[field.name()]].concat();
        match field.kind {
            Kind::Struct => columns.extend(choose(&field.children, &path, is_chosen)),
            kind => {
                let has_stats = is_chosen(&path) && !kind.is_nested();
                columns.push(has_stats.then_some(ColumnStats {
                    kind,
                    nulls: 0,
                    bounds: Bounds::Empty,
                }));
            }
        }
    }
    columns
}

fn add(
    fields: &[Arc<Field>],
    arrays: &[ArrayRef],
    parent: Option<&NullBuffer>,
    columns: &mut slice::IterMut<'_, Option<ColumnStats>>,
) {
    for (field, array) in fields.iter().zip(arrays) {
        let present = NullBuffer::union(parent, array.logical_nulls().as_ref());
        match field.kind {
            Kind::Struct => add(
                &field.children,
                array.as_struct().columns(),
                present.as_ref(),
                columns,
            ),
            kind => {
                let Some(Some(column)) = columns.next() else {
                    continue;
                };
                let nulls = present.as_ref().map_or(0, NullBuffer::null_count) as u64;
                column.merge(nulls, Bounds::new(kind, array, present.as_ref()));
            }
        }
    }
}

/// What a section of the statistics has for a column.
type Entry = fn(&ColumnStats) -> Option<Value<'_>>;

/// The entries of a struct's fields, unless there are none.
fn by_name<'a>(
    fields: &'a [Arc<Field>],
    columns: &mut slice::Iter<'a, Option<ColumnStats>>,
    entry: Entry,
) -> Option<Value<'a>> {
    let named = |field: &'a Arc<Field>| {
        let value = match field.kind {
            Kind::Struct => by_name(&field.children, columns, entry)?,
            _ => entry(columns.next()?.as_ref()?)?,
        };
        Some((field.physical_name.as_str().into(), value))
    };
    let entries: Vec<_> = fields.iter().filter_map(named).collect();
    (!entries.is_empty()).then_some(Value::Struct(entries))
}

impl ColumnStats {
    fn merge(&mut self, nulls: u64, bounds: Bounds) {
        self.nulls += nulls;
        self.bounds = match (std::mem::take(&mut self.bounds), bounds) {
            (Bounds::Empty, bounds) | (bounds, Bounds::Empty) => bounds,
            (Bounds::Between(min, max), Bounds::Between(low, high)) => Bounds::Between(
                if low < min { low } else { min },
                if high > max { high } else { max },
            ),
            _ => Bounds::Unknown,
        };
    }
}

impl Bounds {
    fn new(kind: Kind, array: &dyn Array, present: Option<&NullBuffer>) -> Self {
        fn integers<T: ArrowPrimitiveType<Native: Into<i128>>>(
            array: &dyn Array,
            present: Option<&NullBuffer>,
        ) -> Bounds {
            Bounds::scan(array.as_primitive::<T>(), present, |min, max| {
                Some((Bound::Integer(min.into()), Bound::Integer(max.into())))
            })
        }
        // A float is written with the digits of the same double, so that it may be parsed as
        // either.
        fn floats<T: ArrowPrimitiveType<Native: Into<f64>>>(
            array: &dyn Array,
            present: Option<&NullBuffer>,
        ) -> Bounds {
            Bounds::scan(array.as_primitive::<T>(), present, |min, max| {
                Some((Bound::Float(min.into()), Bound::Float(max.into())))
            })
        }
        match kind {
            Kind::Byte => integers::<Int8Type>(array, present),
            Kind::Short => integers::<Int16Type>(array, present),
            Kind::Integer => integers::<Int32Type>(array, present),
            Kind::Long => integers::<Int64Type>(array, present),
            Kind::Decimal { .. } => integers::<Decimal128Type>(array, present),
            Kind::Date => integers::<Date32Type>(array, present),
            Kind::Timestamp | Kind::TimestampNtz => {
                integers::<TimestampMicrosecondType>(array, present)
            }
            Kind::Float => floats::<Float32Type>(array, present),
            Kind::Double => floats::<Float64Type>(array, present),
            Kind::String => Self::scan(array.as_string::<i32>(), present, |min, max| {
                let bound = |bound: String, value: &str| {
                    let is_shortened = bound != value;
                    Bound::Text(bound, is_shortened)
                };
                Some((
                    bound(min.chars().take(MAX_CHARS).collect(), min),
                    bound(at_least(max)?, max),
                ))
            }),
            _ => Self::Unknown,
        }
    }

    /// Finds the least and the greatest value, and passes them to `bounds`.
    fn scan<T: PartialOrd + Copy>(
        array: impl ArrayAccessor<Item = T>,
        present: Option<&NullBuffer>,
        bounds: impl FnOnce(T, T) -> Option<(Bound, Bound)>,
    ) -> Self {
        let rows =
            (0..array.len()).filter(|row| present.is_none_or(|present| present.is_valid(*row)));
        let mut values = rows.map(|row| array.value(row)).peekable();
        let Some(first) = values.peek().copied() else {
            return Self::Empty;
        };
        let (mut min, mut max) = (first, first);
        for value in values {
            match value.partial_cmp(&min) {
                // NaN: readers disagree on where it belongs.
                None => return Self::Unknown,
                Some(std::cmp::Ordering::Less) => min = value,
                Some(_) if value > max => max = value,
                Some(_) => {}
            }
        }
        bounds(min, max).map_or(Self::Unknown, |(min, max)| Self::Between(min, max))
    }

    /// Whether a bound is written as a value that the column may not have.
    fn are_wide(&self, kind: Kind) -> bool {
        let Self::Between(min, max) = self else {
            return false;
        };
        [min, max].into_iter().any(|bound| match bound {
            Bound::Text(_, is_shortened) => *is_shortened,
            Bound::Float(float) => *float == 0.0,
            Bound::Integer(micros) => {
                matches!(kind, Kind::Timestamp | Kind::TimestampNtz) && micros % 1000 != 0
            }
        })
    }

    /// The lower and the upper bound, if both can be written.
    fn spelled(&self, kind: Kind) -> Option<(Value<'_>, Value<'_>)> {
        let Self::Between(min, max) = self else {
            return None;
        };
        Some((min.spelled(kind, false)?, max.spelled(kind, true)?))
    }
}

impl Bound {
    fn spelled(&self, kind: Kind, is_upper: bool) -> Option<Value<'_>> {
        // Other years have no spelling that all readers parse.
        let is_usual = |days: i128| (1..=9999).contains(&civil_from_days(days as i64).0);
        match (self, kind) {
            (Self::Text(text, _), _) => Some(Value::Text(text.into())),
            // Some readers sort -0.0 before 0.0.
            (Self::Float(0.0), _) => Some(Value::Double(if is_upper { 0.0 } else { -0.0 })),
            (Self::Float(float), _) => float.is_finite().then_some(Value::Double(*float)),
            (Self::Integer(digits), Kind::Decimal { scale, .. }) => {
                Some(Value::Number(decimal_text(digits, scale as i8).into()))
            }
            (Self::Integer(days), Kind::Date) => {
                is_usual(*days).then_some(Value::Date { days: *days as i32 })
            }
            // Delta has milliseconds here. Rounded outwards, the bounds hold whether or not a
            // reader allows for that.
            (Self::Integer(micros), Kind::Timestamp | Kind::TimestampNtz) => {
                let nanos = (micros + if is_upper { 999 } else { 0 }).div_euclid(1000) * 1_000_000;
                let time = if kind == Kind::Timestamp {
                    Value::Timestamp { nanos }
                } else {
                    Value::TimestampNtz { nanos }
                };
                is_usual(nanos.div_euclid(NANOS_PER_DAY)).then_some(time)
            }
            (Self::Integer(integer), _) => Some(Value::Integer(*integer)),
        }
    }
}

/// A string of at most [`MAX_CHARS`] characters that doesn't sort before `text`.
fn at_least(text: &str) -> Option<String> {
    let Some((end, _)) = text.char_indices().nth(MAX_CHARS) else {
        return Some(text.to_owned());
    };
    // A range of characters skips the surrogates.
    let raise =
        |(at, last): (usize, char)| Some(format!("{}{}", &text[..at], (last..=char::MAX).nth(1)?));
    text[..end].char_indices().rev().find_map(raise)
}
