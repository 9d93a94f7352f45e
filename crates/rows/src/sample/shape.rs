//! The shape of a field: a summary of its sampled values, from which its type is inferred.

use std::collections::{BTreeMap, BinaryHeap, HashSet};
use std::mem;

use super::scalars::Scalars;
use crate::schema::{MAX_DEPTH, refused_char};
use crate::value::Value;

pub(super) const MIXED: &str = "has values of mixed types";
/// The threshold for inferring a map from sparse keys. The sampled objects must have at least this
/// many distinct keys, and the average key must occur in at most a tenth of the objects.
const MANY_KEYS: usize = 50;

pub(super) type Fields = BTreeMap<String, FieldShape>;

#[derive(Debug)]
pub(super) struct FieldShape {
    /// The field's position in the order of first appearance, counted from 0.
    rank: usize,
    shape: Shape,
}

#[derive(Debug, Default)]
pub(super) struct Shape {
    pub form: Form,
    /// How many values there were, nulls included.
    pub count: usize,
    nulls: usize,
    /// The number of fields within this shape, at all depths.
    pub size: usize,
    /// Whether a column of JSON would refuse one of the values.
    pub lacks_json: bool,
}

/// The structure of the values. The text in `Map` and `Any` tells the user why no more specific
/// type is proposed.
#[derive(Debug, Default)]
pub(super) enum Form {
    #[default]
    Null,
    Scalars(Scalars),
    List(Box<Shape>),
    Struct(Fields),
    Map(Box<Shape>, &'static str),
    Any(&'static str),
}

/// The error for an object with a duplicate key.
pub(super) struct RepeatedName<'a>(pub &'a str);

/// Returns the names and values of a struct, or of a map with string keys; `None` for any other
/// value.
pub(super) fn named<'a>(value: &'a Value<'a>) -> Option<Vec<(&'a str, &'a Value<'a>)>> {
    match value {
        Value::Struct(fields) => Some(
            fields
                .iter()
                .map(|(name, value)| (&**name, value))
                .collect(),
        ),
        Value::Map(entries) => entries
            .iter()
            .map(|(key, value)| match key {
                Value::Text(name) => Some((&**name, value)),
                _ => None,
            })
            .collect(),
        _ => None,
    }
}

/// The fields in the order of their first appearance.
pub(super) fn in_order(fields: Fields) -> impl Iterator<Item = (String, Shape)> {
    let mut fields: Vec<_> = fields.into_iter().collect();
    fields.sort_unstable_by_key(|(_, field)| field.rank);
    fields.into_iter().map(|(name, field)| (name, field.shape))
}

impl Shape {
    /// The shape of one value. `depth` counts the structs and lists around the value in its column.
    fn of(value: &Value<'_>, depth: usize) -> Self {
        let form = match value {
            Value::Null => {
                return Self {
                    count: 1,
                    nulls: 1,
                    ..Self::default()
                };
            }
            _ if !value.is_nested() => Form::Scalars(Scalars::of(value)),
            _ if depth == MAX_DEPTH => Form::Any("is nested deeper than a column may be"),
            Value::List(items) => {
                let items = Self::merged(items.iter().map(|item| Self::of(item, depth + 1)));
                let Self {
                    size, lacks_json, ..
                } = items;
                return Self {
                    form: Form::List(items.into()),
                    count: 1,
                    nulls: 0,
                    size,
                    lacks_json,
                };
            }
            _ => match named(value).map(|fields| Self::of_fields(&fields, depth + 1)) {
                Some(Ok(shape)) => return shape,
                Some(Err(RepeatedName(_))) => Form::Any("has a key twice"),
                None => Form::Any("has keys that aren't strings"),
            },
        };
        Self {
            form,
            count: 1,
            lacks_json: value.find(&Value::lacks_json).is_some(),
            ..Self::default()
        }
    }

    /// The shape of a struct with these fields.
    pub(super) fn of_fields<'a>(
        values: &[(&'a str, &Value<'_>)],
        depth: usize,
    ) -> Result<Self, RepeatedName<'a>> {
        let mut fields = Fields::new();
        let mut size = 0;
        let mut lacks_json = false;
        for (rank, &(name, value)) in values.iter().enumerate() {
            let shape = Self::of(value, depth);
            size += 1 + shape.size;
            lacks_json |= shape.lacks_json;
            let earlier = fields.insert(name.to_owned(), FieldShape { rank, shape });
            if earlier.is_some() {
                return Err(RepeatedName(name));
            }
        }
        Ok(Self {
            form: Form::Struct(fields),
            count: 1,
            nulls: 0,
            size,
            lacks_json,
        })
    }

    fn merged(shapes: impl Iterator<Item = Self>) -> Self {
        let mut all = Self::default();
        for shape in shapes {
            all.merge(shape);
        }
        all
    }

    pub(super) fn merge(&mut self, mut other: Self) {
        if let (Form::Map(_, cause), _) | (_, Form::Map(_, cause)) = (&self.form, &other.form) {
            let cause = *cause;
            self.make_map(cause);
            other.make_map(cause);
        }
        self.count += other.count;
        self.nulls += other.nulls;
        self.lacks_json |= other.lacks_json;
        match (&mut self.form, other.form) {
            (_, Form::Null) | (Form::Any(_), _) => {}
            (Form::Null, form) | (_, form @ Form::Any(_)) => {
                self.form = form;
                self.size = other.size;
            }
            (Form::Scalars(own), Form::Scalars(other)) => own.merge(&other),
            (Form::List(own), Form::List(other)) | (Form::Map(own, _), Form::Map(other, _)) => {
                own.merge(*other);
                self.size = own.size;
            }
            (Form::Struct(fields), Form::Struct(others)) => {
                for (name, other) in in_order(others) {
                    let next_rank = fields.len();
                    let own = fields.entry(name).or_insert(FieldShape {
                        rank: next_rank,
                        shape: Self::default(),
                    });
                    let is_new = own.rank == next_rank;
                    self.size -= own.shape.size;
                    own.shape.merge(other);
                    self.size += own.shape.size + usize::from(is_new);
                }
            }
            _ => {
                self.form = Form::Any(MIXED);
                self.size = 0;
            }
        }
    }

    /// How many fields this struct would have after merging `others`.
    pub(super) fn width_with(&self, others: &[(&str, &Value<'_>)]) -> usize {
        let Form::Struct(fields) = &self.form else {
            return others.len();
        };
        let new_fields = others
            .iter()
            .filter(|(name, _)| !fields.contains_key(*name));
        fields.len() + new_fields.count()
    }

    /// Turns a struct into a map, and leaves other forms alone.
    pub(super) fn make_map(&mut self, cause: &'static str) {
        if let Form::Struct(fields) = &mut self.form {
            let values = Self::merged(in_order(mem::take(fields)).map(|(_, shape)| shape));
            self.size = values.size;
            self.form = Form::Map(values.into(), cause);
        }
    }

    /// Reduces the number of fields by turning one struct into a map. Recurses into a child that
    /// holds more than half of the fields. If there is no such child, this shape becomes the map.
    fn shrink(&mut self) {
        if let Some(child) = self.form.largest_child()
            && 2 * child.size > self.size
        {
            self.size -= child.size;
            child.shrink();
            self.size += child.size;
        } else {
            self.make_map("has more keys than a proposal may have fields");
        }
    }

    /// Shrinks the largest column of a row again and again, until the row has at most `max_size`
    /// fields. The row itself stays a struct, so it must not have more than `max_size` columns.
    pub(super) fn shrink_columns_to(&mut self, max_size: usize) {
        if self.size <= max_size {
            return;
        }
        let Form::Struct(fields) = &mut self.form else {
            return;
        };
        let mut columns: Vec<_> = fields.values_mut().map(|field| &mut field.shape).collect();
        let mut by_size = BinaryHeap::new();
        for (index, column) in columns.iter().enumerate() {
            by_size.push((column.size, index));
        }

        while self.size > max_size
            && let Some((_, index)) = by_size.pop()
        {
            let column = &mut columns[index];
            self.size -= column.size;
            column.shrink();
            self.size += column.size;
            by_size.push((column.size, index));
        }
    }

    /// Why this struct must or should become a map; `None` if it can stay a struct.
    pub(super) fn cause_for_map(&self) -> Option<&'static str> {
        let Form::Struct(fields) = &self.form else {
            return None;
        };
        if fields.is_empty() {
            return Some("is always empty");
        }

        let mut names = HashSet::new();
        for key in fields.keys() {
            let is_unique = names.insert(key.to_lowercase());
            if key.is_empty() || refused_char(key).is_some() || !is_unique {
                return Some("has keys that can't be the names of fields");
            }
        }

        let values: usize = fields.values().map(|field| field.shape.count).sum();
        let objects = self.count - self.nulls;
        let keys_are_rare = fields.len() >= MANY_KEYS && 10 * values <= fields.len() * objects;
        let keys_are_data = fields.len() > 1 && fields.keys().all(|key| looks_like_data(key));
        if keys_are_data || keys_are_rare {
            return Some("has keys that look like data");
        }
        None
    }
}

impl Form {
    /// Returns the child with the most fields.
    fn largest_child(&mut self) -> Option<&mut Shape> {
        match self {
            Self::List(child) | Self::Map(child, _) => Some(child),
            Self::Struct(fields) => fields
                .values_mut()
                .map(|field| &mut field.shape)
                .max_by_key(|shape| shape.size),
            _ => None,
        }
    }
}

/// Whether a key looks like a number, date, version, identifier, path or e-mail address.
fn looks_like_data(key: &str) -> bool {
    !key.contains(char::is_alphabetic)
        || key.bytes().filter(u8::is_ascii_digit).count() >= 4
        || key.trim_start_matches('@').contains(['/', '@'])
}
