//! Whether we may write or read a table. Our commits bypass delta-rs's own checks, so this module
//! makes the checks that matter to a queue. They run when a table is opened, and for each log entry
//! of another writer that has `protocol` or `metaData`.

use std::fmt::Display;

use s3mq_rows::Declared;

use super::schema::{declared, has_rows, layout, mapping_mode, pathway_diff};
use super::unsupported::Unsupported;
use super::writing::check_file_schema;
use crate::data::columns::{DATA, OptionalColumn, PRODUCER, SEQ};
use crate::error::{CoreError, Obstacle};
use crate::log::entry::{Metadata, Protocol};
use crate::log::lake::{Creator, Lake};

/// The table property that marks a table as ours. Its value is of the form `s3mq/0.1.0`.
pub(crate) const CREATED_BY: &str = "s3mq.createdBy";
/// The table property that records the id with which s3mq created the table. The property survives
/// if another client gives the table a new id.
pub(crate) const FIRST_ID: &str = "s3mq.firstId";
/// The table property that marks a table of test messages, which was created by a bench or by a
/// measuring producer or consumer.
pub(crate) const TEST_MESSAGES: &str = "s3mq.testMessages";
/// The table property that marks a table as made for the deltalake client. Its value is
/// [`DELTALAKE`].
pub(crate) const CLIENT: &str = "s3mq.client";
pub(crate) const DELTALAKE: &str = "deltalake";
/// The table property that forbids removing rows if it is `true`.
pub(crate) const APPEND_ONLY: &str = "delta.appendOnly";

/// The supported reader features. Some of them allow column types that can't be delivered; such a
/// type is refused only in a column that is actually read.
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

/// Whether s3mq created the table, according to its `metaData`.
pub(crate) fn is_created_by_s3mq(metadata: &Metadata) -> bool {
    let creator = metadata.configuration.get(CREATED_BY);
    creator.is_some_and(|creator| creator.starts_with("s3mq/")) || is_of_an_older_build(metadata)
}

/// Whether the table has the property that marks it as made for test messages.
pub(crate) fn is_for_test_messages(metadata: &Metadata) -> bool {
    metadata
        .configuration
        .get(TEST_MESSAGES)
        .is_some_and(|value| value == "true")
}

/// Whether s3mq created the table for the deltalake client, according to its `metaData`.
pub(crate) fn is_for_deltalake(metadata: &Metadata) -> bool {
    let client = metadata.configuration.get(CLIENT);
    is_created_by_s3mq(metadata) && client.is_some_and(|client| client == DELTALAKE)
}

/// Who created the table, according to its `metaData`.
pub(crate) fn creator_of(metadata: &Metadata) -> Creator {
    if is_created_by_s3mq(metadata) {
        Creator::S3mq
    } else {
        Creator::Unknown
    }
}

/// Whether an older s3mq created the table, before [`CREATED_BY`] existed. Such a table is
/// recognized by its exact columns and properties, though the value of [`APPEND_ONLY`] may have
/// changed.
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

/// The kind of access that s3mq needs to a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// Reading messages as bytes. [`Reading`](super::reading::Reading) has the checks for rows.
    Read,
    /// Appending messages of bytes.
    Write,
    /// Adding data files with this schema.
    WriteRows(s3mq_rows::Schema),
    /// Making commits and checkpoints that add no messages, in a table of bytes or of rows.
    Maintain,
}

impl Access {
    /// The access that a producer needs: for rows if it has a `schema`, and otherwise for bytes.
    pub(crate) fn to_write(schema: Option<&s3mq_rows::Schema>) -> Self {
        match schema {
            Some(schema) => Self::WriteRows(schema.clone()),
            None => Self::Write,
        }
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

    /// The error that refuses this access to the table in `lake`.
    pub(crate) fn refused(&self, lake: &Lake, reason: impl Display) -> CoreError {
        let action = if *self == Self::Read {
            "read"
        } else {
            "write to"
        };
        CoreError::Unsupported {
            action,
            place: lake.describe(),
            reason: reason.to_string(),
        }
    }

    /// Like [`Access::check`], with an error that doesn't name the table.
    pub(crate) fn check_entry(
        &self,
        protocol: Option<&Protocol>,
        metadata: Option<&Metadata>,
    ) -> Result<(), Unsupported> {
        if let Some(protocol) = protocol {
            self.check_protocol(protocol)?;
        }
        if let Some(metadata) = metadata {
            self.check_metadata(protocol.unwrap_or(&self.widest_protocol()), metadata)?;
        }
        Ok(())
    }

    /// The most permissive protocol that passes the check. It stands in for a table's protocol
    /// while that is unknown.
    pub(crate) fn widest_protocol(&self) -> Protocol {
        if *self == Self::Read {
            Protocol::legacy(2, 6)
        } else {
            Protocol::legacy(1, 4)
        }
    }

    fn check_protocol(&self, protocol: &Protocol) -> Result<(), Unsupported> {
        check_reader_protocol(protocol)?;
        if *self != Self::Read {
            check_writer_protocol(protocol)?;
        }
        Ok(())
    }

    /// Checks the type of the column `data` in a table of bytes.
    fn check_data_column(&self, schema: &Declared) -> Result<(), Unsupported> {
        let data_type = match self {
            Self::Read => schema.field(DATA).and_then(|field| field.primitive()),
            _ => schema.type_of(DATA),
        };
        match data_type {
            Some("binary") => Ok(()),
            Some("string") if *self == Self::Read => Ok(()),
            Some(other) => Err(Unsupported::new(format!(
                "its column `data` is {other}, not binary"
            ))),
            None => Err(Unsupported::new(
                "it has no column `data` of binary or string",
            )),
        }
    }

    fn check_metadata(&self, protocol: &Protocol, metadata: &Metadata) -> Result<(), Unsupported> {
        if *self == Self::Read {
            self.check_metadata_for_reading(protocol, metadata)
        } else {
            self.check_metadata_for_writing(protocol, metadata)
        }
    }

    fn check_metadata_for_reading(
        &self,
        protocol: &Protocol,
        metadata: &Metadata,
    ) -> Result<(), Unsupported> {
        let schema = declared(metadata)?;
        self.check_data_column(&schema)?;

        // A partition column is not in the data files, so it must not be one that a reader needs.
        let needed_fields = [schema.field(DATA), pathway_diff(&schema)];
        for column in &metadata.partition_columns {
            let is_needed = needed_fields
                .iter()
                .flatten()
                .any(|field| field.name.eq_ignore_ascii_case(column));
            if is_needed {
                return Err(partitioned_by(column));
            }
        }

        layout(protocol, metadata)?;
        Ok(())
    }

    fn check_metadata_for_writing(
        &self,
        protocol: &Protocol,
        metadata: &Metadata,
    ) -> Result<(), Unsupported> {
        if let Some(mode) = mapping_mode(protocol, metadata) {
            let reason = format!("the table maps its columns (delta.columnMapping.mode={mode})");
            return Err(Unsupported::new(reason));
        }
        let schema = declared(metadata)?;
        let has_bytes = match self {
            Self::Read | Self::Write => true,
            Self::WriteRows(_) => false,
            Self::Maintain => !has_rows(metadata),
        };

        if has_bytes {
            self.check_data_column(&schema)?;
        }
        if let Some(column) = metadata.partition_columns.first() {
            return Err(partitioned_by(column));
        }
        if has_bytes {
            check_origin_columns(&schema)?;
        }
        refuse_constraints(protocol, metadata)?;
        for field in &schema.fields {
            refuse_column_rules(protocol, field)?;
            if has_bytes {
                refuse_required_extra_column(field)?;
            }
        }

        if let Self::WriteRows(written) = self {
            if !has_rows(metadata) {
                // With a column `data`, consumers treat the table as one of bytes. They would skip
                // our rows, in which `data` is null.
                return Err(Unsupported::new("a column `data` was added to it"));
            }
            check_file_schema(metadata, written)?;
        }
        Ok(())
    }
}

fn partitioned_by(column: &str) -> Unsupported {
    Unsupported::new(format!("it is partitioned by `{column}`"))
}

/// Checks that a table of bytes has the columns for each message's producer and sequence number.
fn check_origin_columns(schema: &Declared) -> Result<(), Unsupported> {
    for (name, expected) in [(PRODUCER, "integer"), (SEQ, "long")] {
        if schema.type_of(name) != Some(expected) {
            return Err(Unsupported::new(format!(
                "it has no column `{name}` of type {expected}; \
                 s3mq writes only to tables that it made"
            )));
        }
    }
    Ok(())
}

/// Fails if the table has a CHECK constraint, because s3mq can't evaluate one.
fn refuse_constraints(protocol: &Protocol, metadata: &Metadata) -> Result<(), Unsupported> {
    if !protocol.supports("checkConstraints", 3) {
        return Ok(());
    }
    for name in metadata.configuration.keys() {
        if name.to_ascii_lowercase().starts_with("delta.constraints.") {
            return Err(Unsupported::new(format!("it has the constraint `{name}`")));
        }
    }
    Ok(())
}

/// Fails if a column has an invariant or is generated, because s3mq can't evaluate expressions.
fn refuse_column_rules(protocol: &Protocol, field: &Declared) -> Result<(), Unsupported> {
    let name = &field.name;
    if field.metadata.get("delta.invariants").is_some() && protocol.supports("invariants", 2) {
        let reason = format!("its column `{name}` has an invariant");
        return Err(Unsupported::new(reason));
    }
    if field.metadata.get("delta.generationExpression").is_some()
        && protocol.supports("generatedColumns", 4)
    {
        let reason = format!("its column `{name}` is generated");
        return Err(Unsupported::new(reason));
    }
    Ok(())
}

/// Fails for a non-nullable column that a producer of bytes doesn't always write.
fn refuse_required_extra_column(field: &Declared) -> Result<(), Unsupported> {
    let name = field.name.as_str();
    if field.is_nullable == Some(true) || [DATA, PRODUCER, SEQ].contains(&name) {
        return Ok(());
    }
    let reason = format!("its column `{name}` must not be null, and s3mq doesn't write it");
    Err(Unsupported::new(reason))
}

fn check_reader_protocol(protocol: &Protocol) -> Result<(), Unsupported> {
    let features = protocol.reader_features.as_deref();
    match protocol.min_reader_version {
        // Version 2 adds only column mapping.
        ..=2 => Ok(()),
        3 => check_features(features, READER_FEATURES, "reader"),
        other => Err(Unsupported::new(format!(
            "the table needs reader version {other}; s3mq supports 1 to 3"
        ))),
    }
}

fn check_writer_protocol(protocol: &Protocol) -> Result<(), Unsupported> {
    let features = protocol.writer_features.as_deref();
    match protocol.min_writer_version {
        ..=4 => Ok(()),
        7 => check_features(features, WRITER_FEATURES, "writer"),
        other => Err(Unsupported::new(format!(
            "the table needs writer version {other}; \
             s3mq writes up to 4, and 7 with {WRITER_FEATURES:?}"
        ))),
    }
}

/// Fails if one of the `needed` features isn't `allowed`. `kind` is "reader" or "writer".
fn check_features(
    needed: Option<&[String]>,
    allowed: &[&str],
    kind: &str,
) -> Result<(), Unsupported> {
    for name in needed.unwrap_or_default() {
        if !allowed.iter().any(|known| known.eq_ignore_ascii_case(name)) {
            return Err(Unsupported::new(format!(
                "the table needs the {kind} feature `{name}`, which s3mq doesn't have"
            )));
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
        let mut present = Vec::new();
        for column in [Self::Key, Self::DueUs] {
            let (name, data_type) = column.described();
            if schema.type_of(name) == Some(data_type) {
                present.push(column);
            }
        }
        present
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
    let present = OptionalColumn::of(metadata);
    for column in columns {
        if !present.contains(column) {
            return Err(lake.obstructed(Obstacle::MissingColumn(*column)));
        }
    }
    Ok(())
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
            let reason = access.check_protocol(&protocol).unwrap_err().to_string();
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
        let marked = configured(&field("other", "long"), &[(CREATED_BY, "s3mq/9.9.9")]);

        assert!(is_created_by_s3mq(&marked));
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

        for (refused, reason) in [
            (partitioned, "it is partitioned by `day`"),
            (constrained, "it has the constraint `delta.constraints.c`"),
            (mapped, "the table maps its columns"),
            (invariant, "its column `x` has an invariant"),
            (generated, "its column `data` is generated"),
            (not_null, "its column `x` must not be null"),
            (foreign, "it has no column `producer`"),
        ] {
            let checked = Access::Write.check_entry(Some(&protocol(2, 4, &[])), Some(&refused));
            let error = checked.expect_err(reason).to_string();
            assert!(error.contains(reason), "no {reason:?}: {error}");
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
            let error = refused.unwrap_err().to_string();
            assert!(error.contains(named), "{feature}: {error}");
        }

        let mapping = protocol(3, 7, &["columnMapping"]);
        let checked = Access::Read.check_entry(Some(&mapping), Some(&stray));
        assert!(checked.is_err());

        assert!(is_append_only(&protocol(1, 2, &[]), &stray));
        assert!(is_append_only(&protocol(1, 7, &["appendOnly"]), &stray));
    }
}
