//! Whether a table's schema is compatible with another schema. An error is a sentence about the
//! table, and names the first difference.

use super::{Field, Kind, Schema, join};

/// What the schema is that a table is compared with.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Given {
    /// A producer's own schema. Its rows are checked against the table's schema.
    Columns,
    /// The schema of data files, which must not have a null where the table allows none.
    Files,
    /// A schema that the table is to follow, so it must not promise a `NOT NULL` that the table
    /// lacks.
    Target,
}

#[doc(hidden)]
impl Schema {
    /// Checks that this table has the columns of `given` with their types, and that its other
    /// columns may be null.
    pub fn check_columns(&self, given: &Self) -> Result<(), String> {
        Given::Columns.check("", &self.root, &given.root)
    }

    /// Like `check_columns`, for data files that were written with the schema `written`.
    pub fn check_files(&self, written: &Self) -> Result<(), String> {
        let without_void = written.without_void();
        let stored = without_void.as_ref().unwrap_or(written);
        Given::Files.check("", &self.root, &stored.root)
    }
}

impl Field {
    pub(super) fn child(&self, name: &str) -> Option<&Self> {
        self.children
            .iter()
            .find(|child| child.name() == name)
            .map(AsRef::as_ref)
    }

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
    pub(super) fn check(self, path: &str, table: &Field, given: &Field) -> Result<(), String> {
        let must_not_be_null = |path: &str| Err(format!("its column `{path}` must not be null"));
        if self == Self::Files && !table.is_nullable() && given.is_nullable() {
            return must_not_be_null(path);
        }
        if self == Self::Target && table.is_nullable() && !given.is_nullable() {
            return Err(format!(
                "its column `{path}` is nullable, and can't become NOT NULL"
            ));
        }
        if table.kind != given.kind {
            return Err(format!(
                "its column `{path}` is {}, not {}",
                table.kind, given.kind
            ));
        }

        for child in &given.children {
            let path = given.path_of(path, child);
            let of_table = table
                .child(child.name())
                .ok_or_else(|| format!("it has no column `{path}`"))?;
            self.check(&path, of_table, child)?;
        }

        for child in &table.children {
            if !child.is_nullable() && given.child(child.name()).is_none() {
                return must_not_be_null(&join(path, child.name()));
            }
        }
        Ok(())
    }
}
