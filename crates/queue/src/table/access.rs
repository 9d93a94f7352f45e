//! Whether we may write or read a table. Commits bypass delta-rs's own checks, so those that matter
//! to a queue are made here: when a table is opened, and for each log entry of another writer that
//! has `protocol` or `metaData`.

use super::reading::has_rows;
use super::schema::{declared, layout, mapping_mode, pathway_diff};
use super::writing::schema_for_writing;
use crate::data::columns::{DATA, OptionalColumn, PRODUCER, SEQ};
use crate::error::{CoreError, Obstacle};
use crate::log::entry::{Metadata, Protocol};
use crate::log::lake::Lake;

/// The table property that marks a table as ours. Its value is of the form `s3mq/0.1.0`.
pub(crate) const CREATED_BY: &str = "s3mq.createdBy";
/// The table property with the id that s3mq created the table with. It stays when another client
/// draws a new id.
pub(crate) const FIRST_ID: &str = "s3mq.firstId";
/// The table property that marks a table which a bench or a measuring role has created.
pub(crate) const TEST_MESSAGES: &str = "s3mq.testMessages";
/// The table property that forbids removing rows if it is `true`.
pub(crate) const APPEND_ONLY: &str = "delta.appendOnly";

/// Reader features that a table may have. A type that can't be delivered is refused only if a
/// column that is read has that type.
const READER_FEATURES: &[&str] = &[
    "columnMapping",
    "deletionVectors",
    "geospatial",
    "timestampNtz",
    "typeWidening",
    "typeWidening-preview",
    "v2Checkpoint",
    "vacuumProtocolCheck",
    "variantShredding",
    "variantShredding-preview",
    "variantType",
    "variantType-preview",
];
/// Writer features that our commits honour: the features of writer version 4, and `timestampNtz`.
/// Commits that add or remove whole files need no change data. Invariants, constraints and
/// generated columns are refused where the table has any.
const WRITER_FEATURES: &[&str] = &[
    "appendOnly",
    "invariants",
    "checkConstraints",
    "changeDataFeed",
    "generatedColumns",
    "timestampNtz",
];

/// Whether s3mq created the table, according to its `metaData`. Older builds didn't write
/// [`CREATED_BY`]. Their tables have exactly the columns and properties below; [`APPEND_ONLY`] may
/// have been changed since.
pub(crate) fn is_created_by_s3mq(metadata: &Metadata) -> bool {
    let creator = metadata.configuration.get(CREATED_BY);
    creator.is_some_and(|creator| creator.starts_with("s3mq/")) || is_of_an_older_build(metadata)
}

fn is_of_an_older_build(metadata: &Metadata) -> bool {
    let columns = declared(metadata).unwrap_or_default().fields;
    let columns = columns
        .iter()
        .map(|field| (field.name.as_str(), field.type_name.as_str()));
    let properties = &metadata.configuration;
    let log_cleanup = properties.get("delta.enableExpiredLogCleanup");
    columns.eq([(DATA, "binary"), (PRODUCER, "integer"), (SEQ, "long")])
        && properties.len() == 2
        && properties.contains_key(APPEND_ONLY)
        && log_cleanup.is_some_and(|value| value == "false")
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// Reading bytes. [`Reading`](super::reading::Reading) has the checks for rows.
    Read,
    /// Adding bytes.
    Write,
    /// Adding data files with this schema.
    WriteRows(s3mq_rows::Schema),
    /// Commits and checkpoints that add no messages, be they bytes or rows.
    Maintain,
}

impl Access {
    /// The access of a producer of rows with this schema, or else of bytes.
    pub(crate) fn to_write(schema: Option<&s3mq_rows::Schema>) -> Self {
        schema.cloned().map_or(Self::Write, Self::WriteRows)
    }

    /// Checks whether we may read or write a table, given its protocol and metadata or those of
    /// another writer's log entry.
    pub(crate) fn check(
        &self,
        lake: &Lake,
        protocol: Option<&Protocol>,
        metadata: Option<&Metadata>,
    ) -> Result<(), CoreError> {
        self.check_entry(protocol, metadata)
            .map_err(|reason| self.refused(lake, reason))
    }

    pub(crate) fn refused(&self, lake: &Lake, reason: String) -> CoreError {
        let action = if *self == Self::Read {
            "read"
        } else {
            "write to"
        };
        CoreError::Unsupported {
            action,
            place: lake.describe(),
            reason,
        }
    }

    pub(crate) fn check_entry(
        &self,
        protocol: Option<&Protocol>,
        metadata: Option<&Metadata>,
    ) -> Result<(), String> {
        if let Some(protocol) = protocol {
            self.check_protocol(protocol)?;
        }
        if let Some(metadata) = metadata {
            self.check_metadata(protocol.unwrap_or(&self.widest_protocol()), metadata)?;
        }
        Ok(())
    }

    /// The protocol with the most features that passes the check, for a table whose own protocol
    /// isn't known.
    pub(crate) fn widest_protocol(&self) -> Protocol {
        if *self == Self::Read {
            Protocol::legacy(2, 6)
        } else {
            Protocol::legacy(1, 4)
        }
    }

    fn check_protocol(&self, protocol: &Protocol) -> Result<(), String> {
        match protocol.min_reader_version {
            ..=1 => {}
            2 => {} // column mapping
            3 => check_features(
                protocol.reader_features.as_deref(),
                READER_FEATURES,
                "reader",
            )?,
            other => {
                return Err(format!(
                    "the table needs reader version {other}; s3mq supports 1 to 3"
                ));
            }
        }
        if *self != Self::Read {
            match protocol.min_writer_version {
                ..=4 => {}
                7 => check_features(
                    protocol.writer_features.as_deref(),
                    WRITER_FEATURES,
                    "writer",
                )?,
                other => {
                    return Err(format!(
                        "the table needs writer version {other}; \
                         s3mq writes up to 4, and 7 with {WRITER_FEATURES:?}"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks the type of the column `data` in a table of bytes.
    fn check_data_column(&self, schema: &s3mq_rows::Declared) -> Result<(), String> {
        let data_type = match self {
            Self::Read => schema.field(DATA).and_then(|field| field.primitive()),
            _ => schema.type_of(DATA),
        };
        match data_type {
            Some("binary") => Ok(()),
            Some("string") if *self == Self::Read => Ok(()),
            Some(other) => Err(format!("its column `data` is {other}, not binary")),
            None => Err("it has no column `data` of binary or string".to_owned()),
        }
    }

    fn check_metadata(&self, protocol: &Protocol, metadata: &Metadata) -> Result<(), String> {
        if let Some(mode) = mapping_mode(protocol, metadata)
            && *self != Self::Read
        {
            return Err(format!(
                "the table maps its columns (delta.columnMapping.mode={mode})"
            ));
        }
        let schema = declared(metadata)?;
        let is_of_bytes = match self {
            Self::Read | Self::Write => true,
            Self::WriteRows(_) => false,
            Self::Maintain => !has_rows(metadata),
        };
        if is_of_bytes {
            self.check_data_column(&schema)?;
        }

        // A column that the table is partitioned by is not in its files.
        let read = [schema.field(DATA), pathway_diff(&schema)];
        let is_read = |column| {
            read.iter()
                .flatten()
                .any(|field| field.name.eq_ignore_ascii_case(column))
        };
        let mut partitions = metadata.partition_columns.iter();
        if let Some(column) =
            partitions.find(|column| *self != Self::Read || is_read(column.as_str()))
        {
            return Err(format!("it is partitioned by `{column}`"));
        }
        if *self == Self::Read {
            return layout(protocol, metadata).map(drop);
        }

        for (name, expected) in [(PRODUCER, "integer"), (SEQ, "long")] {
            if is_of_bytes && schema.type_of(name) != Some(expected) {
                return Err(format!(
                    "it has no column `{name}` of type {expected}; \
                     s3mq writes only to tables that it made"
                ));
            }
        }
        if let Some(name) = metadata
            .configuration
            .keys()
            .find(|key| key.to_ascii_lowercase().starts_with("delta.constraints."))
            && protocol.supports("checkConstraints", 3)
        {
            return Err(format!("it has the constraint `{name}`"));
        }

        for field in &schema.fields {
            if field.metadata.get("delta.invariants").is_some()
                && protocol.supports("invariants", 2)
            {
                return Err(format!("its column `{}` has an invariant", field.name));
            }
            if field.metadata.get("delta.generationExpression").is_some()
                && protocol.supports("generatedColumns", 4)
            {
                return Err(format!("its column `{}` is generated", field.name));
            }
            if is_of_bytes
                && field.is_nullable != Some(true)
                && ![DATA, PRODUCER, SEQ].contains(&field.name.as_str())
            {
                let name = &field.name;
                return Err(format!(
                    "its column `{name}` must not be null, and s3mq doesn't write it"
                ));
            }
        }
        match self {
            // Readers would take that column for the messages, and skip rows without it.
            Self::WriteRows(_) if !has_rows(metadata) => {
                Err("a column `data` was added to it".to_owned())
            }
            Self::WriteRows(written) => schema_for_writing(metadata)?.check_files(written),
            _ => Ok(()),
        }
    }
}

/// Fails if one of the `needed` features isn't `allowed`. `kind` is "reader" or "writer".
fn check_features(needed: Option<&[String]>, allowed: &[&str], kind: &str) -> Result<(), String> {
    for name in needed.unwrap_or_default() {
        if !allowed.iter().any(|known| known.eq_ignore_ascii_case(name)) {
            return Err(format!(
                "the table needs the {kind} feature `{name}`, which s3mq doesn't have"
            ));
        }
    }
    Ok(())
}

impl OptionalColumn {
    /// The optional columns that a table has.
    pub(crate) fn of(metadata: &Metadata) -> Vec<Self> {
        let Ok(schema) = declared(metadata) else {
            return Vec::new();
        };
        let is_there = |column: &Self| {
            let (name, data_type) = column.described();
            schema.type_of(name) == Some(data_type)
        };
        [Self::Key, Self::DueUs]
            .into_iter()
            .filter(is_there)
            .collect()
    }
}

/// Whether no rows may be removed from a table.
pub(crate) fn is_append_only(protocol: &Protocol, metadata: &Metadata) -> bool {
    protocol.supports("appendOnly", 2)
        && metadata
            .configuration
            .get(APPEND_ONLY)
            .is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

/// Checks that a table has the optional columns that a producer will write.
pub(crate) fn check_columns(
    lake: &Lake,
    metadata: &Metadata,
    columns: &[OptionalColumn],
) -> Result<(), CoreError> {
    let has = OptionalColumn::of(metadata);
    let Some(missing) = columns.iter().find(|column| !has.contains(column)) else {
        return Ok(());
    };
    Err(lake.obstructed(Obstacle::MissingColumn(*missing)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn protocol(reader: i32, writer: i32, features: &[&str]) -> Protocol {
        let features = Some(
            features
                .iter()
                .map(|name| (*name).to_owned())
                .collect::<Vec<_>>(),
        );
        Protocol {
            min_reader_version: reader,
            min_writer_version: writer,
            reader_features: features.clone(),
            writer_features: features,
        }
    }

    fn metadata(fields: &str) -> Metadata {
        Metadata {
            created_time: None,
            schema_string: Some(format!(r#"{{"type":"struct","fields":[{fields}]}}"#)),
            partition_columns: vec![],
            configuration: Default::default(),
            id: String::new(),
        }
    }

    fn field(name: &str, data_type: &str) -> String {
        format!(r#"{{"name":"{name}","type":"{data_type}","nullable":true,"metadata":{{}}}}"#)
    }

    fn ours() -> String {
        [
            field("data", "binary"),
            field("producer", "integer"),
            field("seq", "long"),
        ]
        .join(",")
    }

    #[test]
    fn our_own_table_may_be_written() {
        assert_eq!(Access::Write.check_protocol(&protocol(1, 2, &[])), Ok(()));
        assert_eq!(
            Access::Write.check_protocol(&protocol(1, 7, &["appendOnly", "invariants"])),
            Ok(())
        );
        assert_eq!(
            Access::Write.check_entry(None, Some(&metadata(&ours()))),
            Ok(())
        );
        let wider = [ours(), field("extra", "string")].join(",");
        assert_eq!(
            Access::Write.check_entry(None, Some(&metadata(&wider))),
            Ok(())
        );
    }

    #[test]
    fn features_we_lack_are_named() {
        for (access, protocol, name) in [
            (
                Access::Write,
                protocol(3, 7, &["deletionVectors"]),
                "deletionVectors",
            ),
            (Access::Read, protocol(3, 7, &["madeUp"]), "madeUp"),
            (
                Access::Write,
                protocol(1, 7, &["rowTracking"]),
                "rowTracking",
            ),
            (Access::Read, protocol(9, 9, &[]), "reader version 9"),
            (Access::Write, protocol(1, 5, &[]), "writer version 5"),
        ] {
            let reason = access.check_protocol(&protocol).unwrap_err();
            assert!(reason.contains(name), "{reason}");
        }
    }

    #[test]
    fn tables_of_ours_are_distinguished_from_those_of_others() {
        let configured = |fields: &str, properties: &[(&str, &str)]| Metadata {
            configuration: properties
                .iter()
                .map(|&(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            ..metadata(fields)
        };
        let older = [
            (APPEND_ONLY, "true"),
            ("delta.enableExpiredLogCleanup", "false"),
        ];
        let changed = [(APPEND_ONLY, "false"), older[1]];
        assert!(is_created_by_s3mq(&configured(
            &field("other", "long"),
            &[(CREATED_BY, "s3mq/9.9.9")]
        )));
        assert!(is_created_by_s3mq(&configured(&ours(), &older)));
        assert!(is_created_by_s3mq(&configured(&ours(), &changed)));
        let more = [
            older[0],
            older[1],
            ("delta.logRetentionDuration", "interval 1 day"),
        ];
        let wider = [ours(), field("extra", "string")].join(",");
        for foreign in [
            metadata(&ours()),
            configured(&ours(), &older[..1]),
            configured(&ours(), &more),
            configured(&wider, &older),
            configured(&field("data", "binary"), &older),
        ] {
            assert!(!is_created_by_s3mq(&foreign), "{foreign:?}");
        }
    }

    #[test]
    fn a_reader_needs_only_data() {
        assert_eq!(
            Access::Read.check_entry(None, Some(&metadata(&field("data", "string")))),
            Ok(())
        );
        assert!(
            Access::Read
                .check_entry(None, Some(&metadata(&field("data", "long"))))
                .is_err()
        );
        assert!(
            Access::Read
                .check_entry(None, Some(&metadata(&field("other", "binary"))))
                .is_err()
        );
    }

    #[test]
    fn tables_with_rules_of_their_own_may_not_be_written() {
        let mut partitioned = metadata(&ours());
        partitioned.partition_columns = vec!["day".to_owned()];
        let mut constrained = metadata(&ours());
        constrained
            .configuration
            .insert("delta.constraints.c".to_owned(), "x > 0".to_owned());
        let mut mapped = metadata(&ours());
        mapped
            .configuration
            .insert("delta.columnMapping.mode".to_owned(), "name".to_owned());
        let invariant = metadata(&format!(
            r#"{},{{"name":"x","type":"long","nullable":true,"metadata":{{"delta.invariants":"{{}}"}}}}"#,
            ours()
        ));
        let generated = metadata(&ours().replace("{}", r#"{"delta.generationExpression":"1"}"#));
        let not_null = metadata(&format!(
            r#"{},{{"name":"x","type":"long","nullable":false,"metadata":{{}}}}"#,
            ours()
        ));
        let foreign = metadata(&field("data", "binary"));
        for refused in [
            partitioned,
            constrained,
            mapped,
            invariant,
            generated,
            not_null,
            foreign,
        ] {
            assert!(
                Access::Write
                    .check_entry(Some(&protocol(2, 4, &[])), Some(&refused))
                    .is_err(),
                "{refused:?}"
            );
        }
    }

    #[test]
    fn a_property_counts_only_if_the_protocol_has_its_feature() {
        let mut stray = metadata(&ours().replace(
            "{}",
            r#"{"delta.invariants":"{}","delta.generationExpression":"1"}"#,
        ));
        for (name, value) in [
            ("delta.columnMapping.mode", "name"),
            ("delta.constraints.c", "x > 0"),
            (APPEND_ONLY, "true"),
        ] {
            stray
                .configuration
                .insert(name.to_owned(), value.to_owned());
        }
        for lacking in [
            protocol(1, 1, &[]),
            protocol(1, 7, &["changeDataFeed"]),
            protocol(3, 7, &[]),
        ] {
            for access in [Access::Read, Access::Write] {
                assert_eq!(
                    access.check_entry(Some(&lacking), Some(&stray)),
                    Ok(()),
                    "{lacking:?}"
                );
            }
            assert!(!is_append_only(&lacking, &stray));
        }
        for (feature, named) in [
            ("checkConstraints", "constraint"),
            ("invariants", "invariant"),
            ("generatedColumns", "generated"),
        ] {
            let refused =
                Access::Write.check_entry(Some(&protocol(1, 7, &[feature])), Some(&stray));
            assert!(refused.unwrap_err().contains(named));
        }
        assert!(
            Access::Read
                .check_entry(Some(&protocol(3, 7, &["columnMapping"])), Some(&stray))
                .is_err()
        );
        assert!(
            is_append_only(&protocol(1, 2, &[]), &stray)
                && is_append_only(&protocol(1, 7, &["appendOnly"]), &stray)
        );
    }
}
