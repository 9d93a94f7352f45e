//! Checks whether a table's schema is compatible with another schema.

use super::{Field, Kind, Schema, join};

/// The kind of schema that a table is compared with. It decides which differences in `NOT NULL` are
/// allowed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Given {
    /// A producer's schema. `NOT NULL` may differ, because each row is checked against the table's
    /// schema.
    Columns,
    /// The schema of data files, which must not have a null where the table allows none.
    Files,
    /// A schema whose new columns are added to the table. It must not declare `NOT NULL` for a
    /// column that is nullable in the table, because the table wouldn't enforce that.
    Target,
}

/// The first difference that makes a table incompatible. The message is a clause about the table.
#[derive(Debug, thiserror::Error)]
pub(super) enum Mismatch {
    #[error("its column `{0}` must not be null")]
    NotNullable(String),
    #[error("its column `{0}` is nullable, and can't become NOT NULL")]
    Nullable(String),
    #[error("its column `{path}` is {table}, not {given}")]
    Type {
        path: String,
        table: Kind,
        given: Kind,
    },
    #[error("it has no column `{0}`")]
    Missing(String),
}

#[doc(hidden)]
impl Schema {
    /// Checks that this table has the columns of `given` with their types, and that its other
    /// columns may be null.
    pub fn check_columns(&self, given: &Self) -> Result<(), String> {
        Given::Columns
            .check("", &self.root, &given.root)
            .map_err(|mismatch| mismatch.to_string())
    }

    /// Like `check_columns`, for data files that were written with the schema `written`.
    pub fn check_files(&self, written: &Self) -> Result<(), String> {
        let without_void = written.without_void();
        let stored = without_void.as_ref().unwrap_or(written);
        Given::Files
            .check("", &self.root, &stored.root)
            .map_err(|mismatch| mismatch.to_string())
    }
}

impl Field {
    /// The path of a child. An array's element has the same path as the array.
    pub(super) fn path_of(&self, path: &str, child: &Self) -> String {
        if self.kind == Kind::List {
            path.to_owned()
        } else {
            join(path, child.name())
        }
    }
}

impl Given {
    pub(super) fn check(self, path: &str, table: &Field, given: &Field) -> Result<(), Mismatch> {
        if self == Self::Files && !table.is_nullable() && given.is_nullable() {
            return Err(Mismatch::NotNullable(path.to_owned()));
        }
        if self == Self::Target && table.is_nullable() && !given.is_nullable() {
            return Err(Mismatch::Nullable(path.to_owned()));
        }
        if table.kind != given.kind {
            return Err(Mismatch::Type {
                path: path.to_owned(),
                table: table.kind,
                given: given.kind,
            });
        }

        for child in &given.children {
            let path = given.path_of(path, child);
            let Some(of_table) = table.child(child.name()) else {
                return Err(Mismatch::Missing(path));
            };
            self.check(&path, of_table, child)?;
        }

        for child in &table.children {
            if !child.is_nullable() && given.child(child.name()).is_none() {
                return Err(Mismatch::NotNullable(join(path, child.name())));
            }
        }
        Ok(())
    }
}
