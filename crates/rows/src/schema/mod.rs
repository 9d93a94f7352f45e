//! A table's columns and their types.
//!
//! A [`Schema`] has been checked for its purpose: reading a table, or writing to one. Every schema
//! passes through Delta's JSON form, so the same rules hold wherever it comes from. `arrow`
//! converts to that form, `declared` parses it, and `delta` checks it and builds the fields.
//! `compare` and `growth` relate a user's schema to a table's.
//!
//! Whether a value fits a type is left to the module `column`.

mod arrow;
mod compare;
mod declared;
mod delta;
mod growth;
mod names;
pub(crate) mod settings;

use std::collections::{BTreeMap, HashMap};
use std::fmt::{self, Display};
use std::sync::Arc;

use arrow_schema::{FieldRef, SchemaRef};
use serde_json::{Map, Value as Json};

pub(crate) use self::arrow::{is_json_field, is_pandas_index, width};
pub use self::declared::Declared;
use self::delta::Purpose;
pub(crate) use self::names::NameIndex;
use self::settings::Settings;
use crate::error::{SchemaError, excerpt};

/// How deeply structs, lists and maps may be nested in a column. Arrow's C++ library imports at
/// most 64 levels, and a map takes two of those levels.
pub const MAX_DEPTH: usize = 24;

/// The maximum number of columns in a new table, including nested fields. Each column takes memory
/// in every producer and space in every data file, even if it has no values.
const MAX_NEW_COLUMNS: usize = 50_000;

/// How data files identify a table's columns (Delta protocol, "Column Mapping").
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnMapping {
    /// By the names in the schema.
    None,
    /// By physical names.
    Name,
    /// By Parquet's field ids, or by physical names in a file that has none.
    Id,
}

/// A Delta data type. The child types of a struct, list or map are kept in [`Field`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Void,
    Boolean,
    Byte,
    Short,
    Integer,
    Long,
    Float,
    Double,
    Decimal { precision: u8, scale: u8 },
    String,
    Binary,
    Date,
    Timestamp,
    TimestampNtz,
    Struct,
    List,
    Map,
}

impl Kind {
    const NAMES: [(Self, &str); 16] = [
        (Self::Void, "void"),
        (Self::Boolean, "boolean"),
        (Self::Byte, "byte"),
        (Self::Short, "short"),
        (Self::Integer, "integer"),
        (Self::Long, "long"),
        (Self::Float, "float"),
        (Self::Double, "double"),
        (Self::String, "string"),
        (Self::Binary, "binary"),
        (Self::Date, "date"),
        (Self::Timestamp, "timestamp"),
        (Self::TimestampNtz, "timestamp_ntz"),
        (Self::Struct, "struct"),
        (Self::List, "array"),
        (Self::Map, "map"),
    ];

    const SQL_NAMES: [(Self, &str); 6] = [
        (Self::Byte, "tinyint"),
        (Self::Short, "smallint"),
        (Self::Integer, "int"),
        (Self::Long, "bigint"),
        (Self::Float, "real"),
        (Self::Timestamp, "timestamp_ltz"),
    ];

    /// Finds a type by its name in Delta or Spark SQL, in any letter case. Spark's decimals have 10
    /// digits and no scale by default.
    fn from_name(name: &str) -> Option<Self> {
        let name = name.trim().to_ascii_lowercase();
        let (start, digits) = name.split_once('(').unwrap_or((&name, "10)"));
        if !matches!(start.trim_end(), "decimal" | "dec" | "numeric") {
            let mut names = Self::NAMES.iter().chain(&Self::SQL_NAMES);
            return names
                .find(|(_, known)| *known == name)
                .map(|(kind, _)| *kind);
        }
        let digits = digits.strip_suffix(')')?;
        let (precision, scale) = digits.split_once(',').unwrap_or((digits, "0"));
        let precision = precision.trim().parse().ok()?;
        let scale = scale.trim().parse().ok()?;
        let is_valid = (1..=38).contains(&precision) && scale <= precision;
        is_valid.then_some(Self::Decimal { precision, scale })
    }

    pub(crate) fn is_integer_or_float(self) -> bool {
        matches!(
            self,
            Self::Byte | Self::Short | Self::Integer | Self::Long | Self::Float | Self::Double
        )
    }

    pub(crate) fn is_nested(self) -> bool {
        matches!(self, Self::Struct | Self::List | Self::Map)
    }
}

impl Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::Decimal { precision, scale } = self {
            return write!(f, "decimal({precision},{scale})");
        }
        match Self::NAMES.iter().find(|(kind, _)| kind == self) {
            Some((_, name)) => f.write_str(name),
            None => Ok(()),
        }
    }
}

/// A column, a field of a struct, the element of a list, or the key or value of a map.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Field {
    /// The Arrow field, which has the name and says whether nulls are allowed.
    pub arrow: FieldRef,
    pub kind: Kind,
    /// The fields of a struct, the element of a list, or the key and the value of a map.
    pub children: Vec<Arc<Field>>,
    /// The index of each child, by its exact name.
    child_indexes: HashMap<String, usize>,
    /// The bytes that each value takes in memory, even if it is null. The content of a string and
    /// the items of a list or map are not included.
    pub fixed_bytes: usize,
    /// The field's name as JSON usually spells it, in quotes and with the colon. The parser
    /// compares its input with this text, which is faster than parsing a name.
    pub json_name: String,
    /// The field's name in data files and partition values.
    pub physical_name: String,
    /// Parquet's field id, which takes precedence over the name.
    pub id: Option<i64>,
    pub settings: Settings,
    /// The metadata that is copied into a new table, such as the field's comment.
    metadata: Map<String, Json>,
}

impl Field {
    fn new(name: &str, kind: Kind, is_nullable: bool, children: Vec<Arc<Field>>) -> Self {
        let arrow = Arc::new(arrow_schema::Field::new(
            name,
            arrow::data_type(kind, &children),
            is_nullable,
        ));
        let fixed_bytes = match kind {
            Kind::Struct => children.iter().map(|child| child.fixed_bytes).sum(),
            Kind::String | Kind::Binary | Kind::List | Kind::Map => size_of::<i32>(),
            _ => width(arrow.data_type()),
        };
        let mut child_indexes = HashMap::with_capacity(children.len());
        for (index, child) in children.iter().enumerate() {
            child_indexes.insert(child.name().to_owned(), index);
        }
        Self {
            arrow,
            kind,
            children,
            child_indexes,
            fixed_bytes,
            json_name: format!("{}:", Json::from(name)),
            physical_name: name.to_owned(),
            id: None,
            settings: Settings::default(),
            metadata: Map::new(),
        }
    }

    /// The `fixed_bytes` of an item of this list, or of an entry of this map.
    #[inline]
    pub(crate) fn item_bytes(&self) -> usize {
        self.children.iter().map(|child| child.fixed_bytes).sum()
    }

    pub(crate) fn name(&self) -> &str {
        self.arrow.name()
    }

    pub(crate) fn is_nullable(&self) -> bool {
        self.arrow.is_nullable()
    }

    /// The index of the child with exactly this name.
    pub(crate) fn child_index(&self, name: &str) -> Option<usize> {
        self.child_indexes.get(name).copied()
    }

    /// The child with exactly this name.
    fn child(&self, name: &str) -> Option<&Self> {
        Some(&self.children[self.child_index(name)?])
    }

    /// An index that finds the children by their names in any letter case.
    fn child_names(&self) -> NameIndex<'_> {
        NameIndex::new(self.children.iter().map(|child| child.name()))
    }

    /// Checks the name of a field that a table is about to get.
    fn check_new(&self, path: &str) -> Result<(), SchemaError> {
        if let Some(char) = refused_char(self.name()) {
            let problem = format!("has {char:?} in its name, which Spark refuses; rename it");
            return Err(SchemaError::column(path, problem));
        }
        let kind = self.kind;
        if path.eq_ignore_ascii_case("data") && matches!(kind, Kind::String | Kind::Binary) {
            let problem = format!("of the type {kind} would make this a table of bytes; rename it");
            return Err(SchemaError::column(path, problem));
        }
        Ok(())
    }

    fn has_void(&self) -> bool {
        self.kind == Kind::Void || self.children.iter().any(|child| child.has_void())
    }

    /// Returns a copy of the field without its `void` children. They are kept if no other child
    /// would remain, since Parquet can't store an array, a map or a struct without a child type.
    fn without_void(&self) -> Arc<Self> {
        let keeps_all =
            self.kind != Kind::Struct || self.children.iter().all(|child| child.kind == Kind::Void);
        let kept = self
            .children
            .iter()
            .filter(|child| keeps_all || child.kind != Kind::Void);
        let children = kept.map(|child| child.without_void()).collect();
        Arc::new(Self::new(
            self.name(),
            self.kind,
            self.is_nullable(),
            children,
        ))
    }

    /// Lists all nested fields with their paths, in pre-order.
    fn descendants(&self, path: &str) -> Vec<(String, &Field)> {
        let mut all = Vec::new();
        for child in &self.children {
            let path = join(path, child.name());
            let within = child.descendants(&path);
            all.push((path, &**child));
            all.extend(within);
        }
        all
    }

    /// Records in `found` the path of the first `NOT NULL` field within a nullable struct, and the
    /// path of the first such field within a list or map.
    fn find_nested_not_null(
        &self,
        path: &str,
        within: Option<Within>,
        found: &mut BTreeMap<Within, String>,
    ) {
        let within = match self.kind {
            Kind::List | Kind::Map => Some(Within::ListOrMap),
            _ if within.is_none() && self.is_nullable() => Some(Within::NullableStruct),
            _ => within,
        };
        for child in &self.children {
            let path = join(path, child.name());
            if let Some(within) = within
                && self.kind == Kind::Struct
                && !child.is_nullable()
            {
                found.entry(within).or_insert_with(|| path.clone());
            }
            child.find_nested_not_null(&path, within, found);
        }
    }
}

/// A kind of container in which Spark can't cope with a `NOT NULL` field.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Within {
    NullableStruct,
    ListOrMap,
}

impl Within {
    /// The warning about the `NOT NULL` field at `path` within this kind of container.
    fn warning(self, path: &str) -> String {
        let problem = match self {
            Self::NullableStruct => {
                "a nullable struct, so Spark's OPTIMIZE fails once that struct is null in a row"
            }
            Self::ListOrMap => "an array or a map, so Spark refuses ALTER TABLE",
        };
        format!(
            "`{}` is NOT NULL within {problem}; for Spark, create the table with that field \
             nullable",
            excerpt(path)
        )
    }
}

/// Finds the first character in `name` that Spark forbids in a table without column mapping.
pub(crate) fn refused_char(name: &str) -> Option<char> {
    name.chars().find(|char| " ,;{}()=\n\t".contains(*char))
}

pub(crate) fn join(path: &str, name: &str) -> String {
    if path.is_empty() {
        name.to_owned()
    } else {
        format!("{path}.{name}")
    }
}

/// The columns of a table. Cloning it is cheap.
///
/// ```no_run
/// # fn f() -> Result<(), s3mq_rows::SchemaError> {
/// use s3mq_rows::Schema;
///
/// let json = r#"{"type": "struct", "fields": [{"name": "cents", "type": "long"}]}"#;
/// let schema = Schema::from_json(json)?;
/// println!("{} columns", schema.arrow().fields().len());
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schema {
    /// A struct of the columns.
    pub(crate) root: Arc<Field>,
    /// The indexes of the columns whose values are in the log and not in the data files.
    pub(crate) partition_columns: Arc<[usize]>,
    arrow: SchemaRef,
}

impl Schema {
    /// Parses a schema for writing rows from Delta's JSON form: a user's file or a table's
    /// `schemaString`. Refuses features that a writer would have to compute or enforce, such as
    /// generated columns and invariants.
    pub fn from_json(json: impl AsRef<[u8]>) -> Result<Self, SchemaError> {
        Self::new(&delta::parse(json.as_ref())?, Purpose::Write, &[])
    }

    /// A schema to write rows with. A type that Delta lacks is replaced by a type that holds its
    /// values: `uint32` and `uint64` become `long`, a dictionary becomes the type of its values,
    /// and any unit of time becomes microseconds. The row numbers that pandas adds as
    /// `__index_level_0__` are left out. A field keeps the metadata whose keys begin with `s3mq.`.
    pub fn from_arrow(schema: &arrow_schema::Schema) -> Result<Self, SchemaError> {
        Self::new(&arrow::to_delta(schema)?, Purpose::Write, &[])
    }

    /// Like [`Schema::from_json`] for the `schemaString` of an existing table, which may have the
    /// type `void`.
    #[doc(hidden)]
    pub fn for_appending(schema_string: &str) -> Result<Self, SchemaError> {
        Self::new(
            &delta::parse(schema_string.as_bytes())?,
            Purpose::Append,
            &[],
        )
    }

    /// The schema of data files, if it differs from this schema. Data files leave out fields of the
    /// type `void`, so they stay readable when such a field gets a real type.
    #[doc(hidden)]
    pub fn without_void(&self) -> Option<Self> {
        if !self.root.has_void() {
            return None;
        }
        let root = self.root.without_void();
        let arrow = Arc::new(arrow_schema::Schema::new(arrow::fields(&root.children)));
        Some(Self {
            root,
            partition_columns: Arc::default(),
            arrow,
        })
    }

    /// The schema to read a table's files with. All fields are nullable, since not every writer
    /// enforces `NOT NULL`.
    pub fn for_reading(
        schema_string: &str,
        mapping: ColumnMapping,
        partition_columns: &[String],
    ) -> Result<Self, SchemaError> {
        Self::new(
            &delta::parse(schema_string.as_bytes())?,
            Purpose::Read(mapping),
            partition_columns,
        )
    }

    fn new(
        json: &Json,
        purpose: Purpose,
        partition_columns: &[String],
    ) -> Result<Self, SchemaError> {
        let root = delta::root(json, purpose)?;
        let partition_columns = partition_indexes(&root, partition_columns)?.into();
        let arrow = Arc::new(arrow_schema::Schema::new(arrow::fields(&root.children)));
        Ok(Self {
            root: Arc::new(root),
            partition_columns,
            arrow,
        })
    }

    /// Delta's JSON form, for the `schemaString` of a new table without column mapping.
    pub fn to_json(&self) -> String {
        delta::type_json(&self.root).to_string()
    }

    /// The Arrow schema of the batches that are built with this schema or conformed to it.
    pub fn arrow(&self) -> &SchemaRef {
        &self.arrow
    }

    /// Whether a table with this schema needs the feature `timestampNtz`.
    pub fn has_timestamp_ntz(&self) -> bool {
        self.root
            .descendants("")
            .iter()
            .any(|(_, field)| field.kind == Kind::TimestampNtz)
    }

    /// Checks that a table may be created with this schema: Spark must be able to read the table,
    /// and no reader may mistake it for a table of bytes. The table may have at most 50,000
    /// columns, including the fields nested in them.
    pub fn check_new_table(&self) -> Result<(), SchemaError> {
        let fields = self.root.descendants("");
        if fields.len() > MAX_NEW_COLUMNS {
            return Err(SchemaError(format!(
                "the schema has {} columns and nested fields, and a new table may have \
                 {MAX_NEW_COLUMNS}; keep the rare ones in a map",
                fields.len()
            )));
        }
        for (path, field) in fields {
            field.check_new(&path)?;
        }
        Ok(())
    }

    /// Returns warnings about Spark operations that would fail because a nested field is `NOT
    /// NULL`. Each warning names the first field that causes it.
    pub fn warnings(&self) -> Vec<String> {
        let mut found = BTreeMap::new();
        self.root.find_nested_not_null("", None, &mut found);
        found
            .into_iter()
            .map(|(within, path)| within.warning(&path))
            .collect()
    }

    /// The current name of a column that may have been renamed. If no column is called `column`,
    /// the physical names are searched, because they are the names from before column mapping was
    /// turned on.
    #[doc(hidden)]
    pub fn current_name(&self, column: &str) -> Option<&str> {
        if let Some(field) = self.root.child(column) {
            return Some(field.name());
        }
        let mut columns = self.root.children.iter();
        let renamed = columns.find(|field| field.physical_name == column)?;
        Some(renamed.name())
    }

    /// Checks that a column can be the key of the messages, and returns its index.
    pub fn check_key(&self, column: &str) -> Result<usize, SchemaError> {
        let columns = &self.root.children;
        match self.root.child_index(column) {
            None => Err(SchemaError::column(
                column,
                "can't be the key: there is no such column",
            )),
            Some(index) if columns[index].kind.is_nested() => Err(SchemaError::column(
                column,
                format!("can't be the key: its type is {}", columns[index].kind),
            )),
            Some(index) => Ok(index),
        }
    }
}

/// The indexes of the columns that the table is partitioned by.
fn partition_indexes(root: &Field, names: &[String]) -> Result<Vec<usize>, SchemaError> {
    let columns = root.child_names();
    let mut indexes = Vec::new();
    for name in names {
        match columns.position(name) {
            Some(index) if !root.children[index].kind.is_nested() => indexes.push(index),
            _ => {
                let problem = "partitions the table, but is missing or nested";
                return Err(SchemaError::column(name, problem));
            }
        }
    }
    Ok(indexes)
}
