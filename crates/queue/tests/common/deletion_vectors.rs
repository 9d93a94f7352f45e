//! A table in which a deletion vector marks rows as deleted.

use s3mq_queue::Queue;
use serde_json::{Value, json};

use super::TestStore;
use super::objects::{key_in, put_bytes};
use super::rows::{Foreign, order, orders, plain};

/// The rows that remain of a file's ten rows, once the vector is applied.
pub const LEFT: [usize; 6] = [2, 3, 4, 6, 7, 8];

/// A vector as a file has it: its size, a Roaring bitmap of the rows 0, 1, 5 and 9, and its
/// checksum.
pub const STORED: &[u8] = b"\0\0\0\x28\
    \xd1\xd3\x39\x64\x01\0\0\0\0\0\0\0\0\0\0\0\
    \x3a\x30\0\0\x01\0\0\0\0\0\x03\0\x10\0\0\0\0\0\x01\0\x05\0\x09\0\
    \x97\x28\x13\x38";

/// The same bitmap in Z85.
pub const INLINE: &str = "^Bg9^0rr910000000000iXQKl0rr91000935c8Xg000311PO&e";

/// The path of the file that has the stored vector.
pub const FILE: &str = "ab/deletion_vector_d2c639aa-8816-431a-aaf6-d3fe2512ff61.bin";

/// How the log abbreviates the path [`FILE`].
pub const RELATIVE: &str = "ab^-aqEH.-t@S}K{vb[*k^";

/// The log's description of the vector. With the storage type `i`, `text` is the bitmap itself.
/// With `u` it is an abbreviated path, and with `p` an absolute path.
pub fn vector(storage_type: &str, text: &str) -> Value {
    let offset = if storage_type == "i" { None } else { Some(4) };
    json!({
        "storageType": storage_type,
        "pathOrInlineDv": text,
        "offset": offset,
        "sizeInBytes": 40,
        "cardinality": 4,
    })
}

/// The actions that give a file a vector.
pub fn deletion(mut add: Value, vector: Value) -> [Value; 2] {
    add["add"]["deletionVector"] = vector;
    [
        json!({ "remove": { "path": add["add"]["path"], "dataChange": true } }),
        add,
    ]
}

/// Version 1 has ten orders, and version 2 gives their file a vector.
pub async fn table(
    store: &TestStore,
    has_stats: bool,
    vector: impl Fn(&Queue) -> Value,
) -> Foreign<'_> {
    let mut table = Foreign::new(store, plain(&orders())).await;
    let mut add = table.store_rows(&orders(), (0..10).map(order)).await;
    add["add"]["stats"] = json!(has_stats.then_some(r#"{"numRecords":10}"#));
    let features = ["deletionVectors"];
    let protocol = json!({
        "minReaderVersion": 3,
        "minWriterVersion": 7,
        "readerFeatures": features,
        "writerFeatures": features,
    });
    table
        .commit(&[json!({ "protocol": protocol }), add.clone()])
        .await;

    // The file begins with its format's version. The dots stand for other vectors.
    let vectors = [b"\x01...", STORED, b"..."].concat();
    put_bytes(store, &key_in(&table.lake, FILE), vectors).await;
    table.commit(&deletion(add, vector(&table.lake))).await;
    table
}
