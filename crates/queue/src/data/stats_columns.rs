//! Which columns of a table have statistics in its log. A bound is a copy of a value that outlives
//! its row, so owners exclude columns such as e-mail addresses. The rules are Spark's. A setting
//! that can't be understood chooses no column.

use std::collections::{BTreeMap, HashMap, HashSet};

use s3mq_rows::{Declared, Stats};
use serde_json::value::{RawValue, to_raw_value};

/// The table property that lists the columns by name. It overrides [`COUNT`].
const NAMES: &str = "delta.dataSkippingStatsColumns";
/// The table property that chooses the first N columns, or all columns for -1.
pub(crate) const COUNT: &str = "delta.dataSkippingNumIndexedCols";

/// The chosen columns by name, each struct with its chosen fields. The default has none.
#[derive(Debug, Default)]
pub(crate) struct StatsColumns(BTreeMap<String, StatsColumns>);

/// Values stay text, since a decimal would lose digits as a JSON number.
type Object = BTreeMap<String, Box<RawValue>>;

impl StatsColumns {
    /// The chosen columns of a table with this `schemaString` and these properties.
    pub(crate) fn new(schema: &str, properties: &HashMap<String, String>) -> Self {
        let schema = Declared::parse(schema).unwrap_or_default();
        if let Some(names) = properties.get(NAMES) {
            let named: HashSet<_> = parse_paths(&names.to_lowercase()).into_iter().collect();
            // Naming a struct chooses all fields within it.
            return Self::choose(&schema, &[], &mut |path| {
                (1..=path.len()).any(|depth| named.contains(&path[..depth]))
            });
        }
        let count = match properties.get(COUNT).map(|count| count.trim()) {
            None => Stats::DEFAULT_COLUMNS,
            Some("-1") => usize::MAX,
            Some(count) => count.parse().unwrap_or(0),
        };
        let mut columns_seen = 0;
        Self::choose(&schema, &[], &mut |_| {
            columns_seen += 1;
            columns_seen <= count
        })
    }

    /// Chooses among the fields of the struct at the path `parent`. `is_chosen` gets the path of
    /// each column that isn't a struct, in lower case.
    fn choose(
        of_struct: &Declared,
        parent: &[String],
        is_chosen: &mut dyn FnMut(&[String]) -> bool,
    ) -> Self {
        let mut chosen = BTreeMap::new();
        for field in &of_struct.fields {
            let path = [parent, &[field.name.to_lowercase()]].concat();
            if field.type_name == "struct" {
                let within = Self::choose(field, &path, is_chosen);
                if !within.0.is_empty() {
                    chosen.insert(field.name.clone(), within);
                }
            } else if is_chosen(&path) {
                chosen.insert(field.name.clone(), Self::default());
            }
        }
        Self(chosen)
    }

    /// Whether the column at this path has statistics.
    pub(crate) fn contains(&self, path: &[&str]) -> bool {
        let mut columns = self;
        for name in path {
            let Some(fields) = columns.0.get(*name) else {
                return false;
            };
            columns = fields;
        }
        true
    }

    /// The `stats` of an `add` without the excluded columns; `None` if `stats` can't be parsed. A
    /// file may have been encoded before the table's choice changed, or by an earlier release.
    pub(crate) fn restrict(&self, stats: &str) -> Option<String> {
        let mut sections: Object = serde_json::from_str(stats).ok()?;
        for name in ["minValues", "maxValues", "nullCount"] {
            if let Some(section) = sections.remove(name)
                && let Some(kept) = self.restrict_struct(&section)
            {
                sections.insert(name.to_owned(), kept);
            }
        }
        serde_json::to_string(&sections).ok()
    }

    /// Keeps the chosen fields of a struct; `None` if no field is left.
    fn restrict_struct(&self, values: &RawValue) -> Option<Box<RawValue>> {
        let values: Object = serde_json::from_str(values.get()).ok()?;
        let mut kept = Object::new();
        for (name, value) in values {
            let Some(within) = self.0.get(&name) else {
                continue;
            };
            if within.0.is_empty() {
                kept.insert(name, value);
            } else if let Some(fields) = within.restrict_struct(&value) {
                kept.insert(name, fields);
            }
        }
        if kept.is_empty() {
            return None;
        }
        to_raw_value(&kept).ok()
    }
}

/// The table property that gives statistics to no string and no bytes, which may be personal data.
#[derive(Debug, PartialEq)]
pub(crate) struct SafeChoice {
    pub name: &'static str,
    pub value: String,
}

impl SafeChoice {
    /// The choice for a table with this `schemaString`.
    pub(crate) fn new(schema: &str) -> Self {
        let mut paths = Vec::new();
        add_safe_paths(&Declared::parse(schema).unwrap_or_default(), "", &mut paths);
        paths.truncate(Stats::DEFAULT_COLUMNS);
        // Other clients take an empty list for a column without a name.
        if paths.is_empty() {
            return Self {
                name: COUNT,
                value: "0".to_owned(),
            };
        }
        Self {
            name: NAMES,
            value: paths.join(","),
        }
    }

    /// Whether a table still has this choice, and not one of its owner.
    pub(crate) fn is_in(&self, properties: &HashMap<String, String>) -> bool {
        let deciding = if properties.contains_key(NAMES) {
            NAMES
        } else {
            COUNT
        };
        deciding == self.name && properties.get(deciding) == Some(&self.value)
    }
}

/// Adds the paths of a struct's numbers and times, each after `prefix`.
fn add_safe_paths(of_struct: &Declared, prefix: &str, paths: &mut Vec<String>) {
    for field in &of_struct.fields {
        let name = &field.name;
        let is_plain = name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let path = if is_plain {
            format!("{prefix}{name}")
        } else {
            format!("{prefix}`{}`", name.replace('`', "``"))
        };
        match field.type_name.as_str() {
            "struct" => add_safe_paths(field, &format!("{path}."), paths),
            // Spark refuses a list that names a column of another type.
            "byte" | "short" | "integer" | "long" | "float" | "double" | "date" | "timestamp"
            | "timestamp_ntz" => paths.push(path),
            other if other.starts_with("decimal") => paths.push(path),
            _ => {}
        }
    }
}

/// Splits a list at commas and each path at dots. Backticks quote a name, and two of them within it
/// stand for one.
fn parse_paths(list: &str) -> Vec<Vec<String>> {
    let mut paths = Vec::new();
    let mut path = Vec::new();
    let mut name = String::new();
    let mut is_quoted = false;

    let mut characters = list.chars().chain([',']).peekable();
    while let Some(character) = characters.next() {
        match character {
            '`' if is_quoted && characters.next_if_eq(&'`').is_some() => name.push('`'),
            '`' => is_quoted = !is_quoted,
            '.' | ',' if !is_quoted => {
                path.push(std::mem::take(&mut name));
                if character == ',' {
                    paths.push(std::mem::take(&mut path));
                }
            }
            _ if character.is_whitespace() && !is_quoted => {}
            _ => name.push(character),
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn columns(properties: &[(&str, &str)]) -> StatsColumns {
        let long = |name: &str| json!({ "name": name, "type": "long" });
        let mut fields = vec![
            json!({ "name": "list", "type": { "type": "array", "elementType": "long" } }),
            json!({ "name": "To", "type": { "type": "struct", "fields": [long("zip"), long("mail")] } }),
            long("a.`, b"),
        ];
        fields.extend((5..=33).map(|number| long(&format!("c{number}"))));
        let properties = properties
            .iter()
            .map(|&(name, value)| (name.to_owned(), value.to_owned()));
        StatsColumns::new(
            &json!({ "fields": fields }).to_string(),
            &properties.collect(),
        )
    }

    #[test]
    fn columns_are_chosen_by_name_or_else_by_count() {
        let paths = [
            &["To", "zip"][..],
            &["To", "mail"],
            &["a.`, b"],
            &["c32"],
            &["c33"],
        ];

        // Each case expects a 1 for each of the paths that has statistics.
        for (properties, expected) in [
            (&[][..], [1, 1, 1, 1, 0]),
            (&[(COUNT, "-1")], [1; 5]),
            (&[(COUNT, "0")], [0; 5]),
            (&[(COUNT, "2")], [1, 0, 0, 0, 0]),
            (&[(COUNT, "few")], [0; 5]),
            (&[(COUNT, "0"), (NAMES, "to, C33,gone")], [1, 1, 0, 0, 1]),
            (&[(NAMES, "`To`.mail,`a.``, b`")], [0, 1, 1, 0, 0]),
            (&[(NAMES, "")], [0; 5]),
            (&[(NAMES, "`To")], [0; 5]),
        ] {
            let columns = columns(properties);

            let chosen = paths.map(|path| u8::from(columns.contains(path)));
            assert_eq!(chosen, expected, "{properties:?}");
        }
    }

    #[test]
    fn restricted_statistics_keep_every_digit() {
        let stats = r#"{"numRecords":1,"minValues":{"To":{"zip":1.000000000000000000001,"mail":2},"c5":3},"nullCount":{"To":{"mail":0}},"tightBounds":false}"#;
        let expected = r#"{"minValues":{"To":{"zip":1.000000000000000000001}},"numRecords":1,"tightBounds":false}"#;
        assert_eq!(
            columns(&[(NAMES, "to.zip")]).restrict(stats).unwrap(),
            expected
        );
    }
}
