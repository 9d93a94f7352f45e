use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{BinaryArray, Int32Array, Int64Array, StringArray};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use parquet::basic::Compression;
use parquet::file::metadata::KeyValue;
use parquet::file::properties::{EnabledStatistics, WriterProperties};

use super::*;
use crate::data::batch::Batch;
use crate::data::columns::ByteLayout;

fn encode(
    batch: Batch,
    producer: i32,
    first_seq: u64,
    format: DataFormat,
) -> parquet::errors::Result<Bytes> {
    super::encode(batch, producer, first_seq, format, &Default::default())
        .map(|file| file.body.into())
}

fn open(file: Bytes, rows: Option<u64>) -> Result<Opened, FileError> {
    super::open(
        file,
        rows,
        &Layout::Bytes(ByteLayout {
            diff: Some(Physical::named("diff")),
            ..ByteLayout::OURS
        }),
    )
}

fn decode(file: Bytes, rows: Option<u64>) -> Result<Decoded, FileError> {
    let decoded = open(file, rows)?.decoder(0, usize::MAX).next_part()?;
    assert!(decoded.is_last);
    Ok(decoded)
}

use proptest::prelude::*;

fn messages(decoded: &Decoded) -> Vec<Vec<u8>> {
    decoded
        .chunks
        .iter()
        .flat_map(|chunk| chunk.bytes().unwrap().iter(0..chunk.len()))
        .map(<[u8]>::to_vec)
        .collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn what_is_encoded_decodes_to_the_same(
        sent in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..40), 1..300),
        first_seq in 0u64..1 << 40,
        encoding in proptest::sample::select(vec![DataEncoding::Plain, DataEncoding::Prefix]),
        compression in proptest::sample::select(vec![DataCompression::None, DataCompression::Lz4, DataCompression::Zstd]),
    ) {
        let file = encode(sent.iter().collect(), 9, first_seq, DataFormat { encoding, compression }).unwrap();
        let decoded = decode(file, None).unwrap();
        prop_assert_eq!(messages(&decoded), sent.clone());
        let seqs: Vec<i64> = decoded.chunks.iter().flat_map(|chunk| chunk.seq.as_ref().unwrap().values().to_vec()).collect();
        prop_assert_eq!(seqs, (first_seq as i64..first_seq as i64 + sent.len() as i64).collect::<Vec<_>>());
    }

    #[test]
    fn bytes_that_are_no_parquet_are_refused(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        prop_assert!(decode(Bytes::from(bytes), None).is_err());
    }
}

#[test]
fn keys_are_written_once_a_file_and_messages_read_without_them() {
    let mut batch = Batch::default();
    for n in 0..9_000 {
        batch.push(b"x");
        batch.push_key(format_args!("customer {}", n % 3));
    }
    let file = encode(batch.clone(), 0, 0, DataFormat::default()).unwrap();
    assert_eq!(
        messages(&decode(file.clone(), Some(9_000)).unwrap()),
        vec![b"x"; 9_000]
    );
    let text = String::from_utf8_lossy(&file);
    assert_eq!(text.matches("customer 1").count(), 1);
    let opened = open(file, Some(9_000)).unwrap();
    assert!(
        opened.decoded_bytes().is_some(),
        "without that, a file takes all the room that there is"
    );

    batch.push(b"without a key");
    assert!(encode(batch, 0, 0, DataFormat::default()).is_err());
}

fn foreign(columns: Vec<(&str, ArrayRef)>) -> Bytes {
    let rows = RecordBatch::try_from_iter_with_nullable(
        columns
            .into_iter()
            .map(|(name, column)| (name, column, true)),
    )
    .unwrap();
    // Three rows a group, dictionary and compression as other writers have them.
    let properties = WriterProperties::builder()
        .set_compression(Compression::SNAPPY)
        .set_max_row_group_row_count(Some(3))
        .build();
    let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), Some(properties)).unwrap();
    writer.write(&rows).unwrap();
    writer.into_inner().unwrap().into()
}

#[test]
fn strings_retractions_and_nulls_of_other_writers_are_understood() {
    let data: ArrayRef = Arc::new(arrow_array::StringArray::from(vec![
        Some("a"),
        Some("b"),
        None,
        Some("d"),
        Some("e"),
        Some("f"),
        Some("g"),
    ]));
    let diff: ArrayRef = Arc::new(Int64Array::from(vec![1, -1, 1, 1, 1, -1, 1]));
    let time: ArrayRef = Arc::new(Int64Array::from(vec![7; 7]));
    let file = foreign(vec![("time", time), ("data", data), ("diff", diff)]);

    let decoded = decode(file, None).unwrap();

    assert_eq!(messages(&decoded), [b"a", b"d", b"e", b"g"]);
    assert_eq!(decoded.retractions, 2);
    assert_eq!(decoded.nulls, 1);
    assert!(decoded.chunks.iter().all(|chunk| chunk.seq.is_none()));
}

#[test]
fn only_a_negative_diff_retracts_whatever_its_width() {
    use arrow_schema::DataType::{Int8, Int16, Int32, Int64};
    for width in [Int8, Int16, Int32, Int64] {
        let data: ArrayRef = Arc::new(StringArray::from(vec!["a", "b", "c", "d"]));
        let diff = arrow_cast::cast(
            &Int64Array::from(vec![Some(1), Some(-1), Some(0), None]),
            &width,
        )
        .unwrap();
        let decoded = decode(foreign(vec![("data", data), ("diff", diff)]), None).unwrap();
        assert_eq!(messages(&decoded), [b"a", b"c", b"d"], "{width}");
    }
}

/// A file as releases before 0.1.4 wrote it, in which damage reaches the decoder.
fn without_checksum(file: &[u8]) -> Bytes {
    let mut file = file.to_vec();
    let key = file
        .windows(10)
        .rposition(|bytes| bytes == b"s3mq.crc32")
        .unwrap();
    file[key] = b'_';
    file.into()
}

#[test]
fn with_any_bit_flipped_the_messages_are_right_or_the_file_is_refused() {
    let read = |file: Vec<u8>| -> Result<Vec<_>, FileError> {
        let chunks = decode(file.into(), Some(2))?.chunks.into_iter();
        Ok(chunks
            .map(|chunk| (chunk.bytes().cloned(), chunk.key, chunk.seq, chunk.due_us))
            .collect())
    };

    let mut batch = Batch::default();
    // The second key looks like the checksum's own, and the footer has it among the statistics.
    for (key, message) in [
        ("ann", "pay 100"),
        ("s3mq.crc32\u{18}\u{8}00000000", "pay 250"),
    ] {
        batch.push_keyed(Some(key), message.as_bytes());
        batch.push_due_us(7);
    }
    let compressed = DataFormat {
        encoding: DataEncoding::Prefix,
        compression: DataCompression::Zstd,
    };

    for format in [DataFormat::default(), compressed] {
        let file = encode(batch.clone(), 1, 5, format).unwrap().to_vec();
        let sent = read(file.clone()).unwrap();
        for bit in 0..8 * file.len() {
            let mut flipped = file.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);

            if let Ok(received) = read(flipped) {
                assert!(received == sent, "bit {bit} of {format:?}");
            }
        }
    }
}

#[test]
fn a_checksum_that_another_writer_has_copied_is_ignored() {
    let rows =
        RecordBatch::try_from_iter([("data", Arc::new(StringArray::from(vec!["a"])) as ArrayRef)])
            .unwrap();
    let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), None).unwrap();
    writer.write(&rows).unwrap();
    writer.append_key_value_metadata(KeyValue::new(
        "s3mq.crc32".to_owned(),
        "01234567".to_owned(),
    ));
    assert_eq!(
        messages(&decode(writer.into_inner().unwrap().into(), None).unwrap()),
        [b"a"]
    );
}

/// Files of ours and of others, in all their encodings.
fn real_files() -> Vec<Bytes> {
    let texts = || (0..300).map(|n| format!("message {} of some length", n % 40));
    let compressed = |compression| DataFormat {
        compression,
        ..DataFormat::default()
    };
    let formats = [
        DataEncoding::Plain.into(),
        DataEncoding::Prefix.into(),
        compressed(DataCompression::Lz4),
        compressed(DataCompression::Zstd),
    ];
    let mut files: Vec<_> = formats
        .map(|format| without_checksum(&encode(texts().collect(), 9, 5, format).unwrap()))
        .into();

    let data: ArrayRef = Arc::new(arrow_array::StringArray::from_iter_values(texts()));
    let diff: ArrayRef = Arc::new(Int64Array::from_iter_values(0..300));
    for (compression, dictionary, rows_a_group) in [
        (Compression::SNAPPY, true, 300),
        (Compression::ZSTD(Default::default()), false, 50),
        (Compression::LZ4_RAW, true, 3),
        (Compression::UNCOMPRESSED, true, 100),
    ] {
        let properties = WriterProperties::builder()
            .set_compression(compression)
            .set_dictionary_enabled(dictionary)
            .set_max_row_group_row_count(Some(rows_a_group))
            .build();
        let columns = [("data", data.clone(), true), ("diff", diff.clone(), true)];
        let rows = RecordBatch::try_from_iter_with_nullable(columns).unwrap();
        let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), Some(properties)).unwrap();
        writer.write(&rows).unwrap();
        files.push(writer.into_inner().unwrap().into());
    }
    files
}

proptest! {
    /// A damaged file is either refused, or yields as many rows as the log promised.
    #[test]
    #[ignore = "slow"]
    fn broken_files_are_refused_or_whole(
        which in 0usize..6,
        changes in proptest::collection::vec((any::<proptest::sample::Index>(), any::<u8>()), 0..5),
        in_the_footer in any::<bool>(),
        cut in proptest::option::of(any::<proptest::sample::Index>()),
    ) {
        let mut bytes = real_files()[which].to_vec();
        let from = if in_the_footer { bytes.len() - bytes.len().min(400) } else { 0 };
        for (index, byte) in changes {
            let at = from + index.index(bytes.len() - from);
            bytes[at] = byte;
        }
        if let Some(cut) = cut {
            bytes.truncate(cut.index(bytes.len()));
        }
        if let Ok(decoded) = decode(bytes.into(), Some(300)) {
            let rows = messages(&decoded).len() as u64 + decoded.nulls + decoded.retractions;
            prop_assert_eq!(rows, 300);
        }
    }
}

#[test]
fn a_panic_of_the_parquet_reader_is_one_file_that_is_refused() {
    let batch = (0..300).map(|n| format!("message {n}")).collect();
    let file = encode(batch, 9, 5, DataEncoding::Prefix.into()).unwrap();
    let file = without_checksum(&file);

    let mut panics = 0;
    for at in file.len() - 300..file.len() {
        for byte in (0..=255).step_by(15) {
            let mut broken = file.to_vec();
            broken[at] = byte;
            let refused = decode(broken.into(), Some(300)).err();
            if refused.is_some_and(|reason| reason.to_string().contains("gave up on it")) {
                panics += 1;
            }
        }
    }

    // Where the reader has learned to say what is wrong, the guard is not needed any more.
    assert!(panics > 0);
}

/// The messages of each part.
fn parts(file: Bytes, first_row: u64, part_bytes: usize) -> Result<Vec<Vec<Vec<u8>>>, FileError> {
    let mut decoder = open(file, None)?.decoder(first_row, part_bytes);
    let mut parts = Vec::new();
    loop {
        let part = decoder.next_part()?;
        assert!(part.rows > 0 || part.is_last, "a part of nothing");
        parts.push(messages(&part));
        if part.is_last {
            return Ok(parts);
        }
    }
}

#[test]
fn a_small_file_of_many_rows_comes_in_parts() {
    // The file stores one message and a repeat count, in a few kilobytes.
    let data: ArrayRef = Arc::new(arrow_array::StringArray::from_iter_values(
        (0..500_000).map(|_| "message"),
    ));
    let rows = RecordBatch::try_from_iter([("data", data)]).unwrap();
    let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), None).unwrap();
    writer.write(&rows).unwrap();
    let file = Bytes::from(writer.into_inner().unwrap());
    assert!(file.len() < 10_000, "{}", file.len());

    let whole = decode(file.clone(), None).unwrap();
    assert_eq!(messages(&whole).len(), 500_000);

    for part_bytes in [1, 1 << 20, 2 << 20] {
        let parts = parts(file.clone(), 499_000, part_bytes).unwrap();
        assert_eq!(parts.concat().len(), 1_000, "parts of {part_bytes} bytes");
    }

    let parts = parts(file, 0, 1 << 20).unwrap();
    assert_eq!(parts.concat().len(), 500_000);
    // Only the mean size of the rows is known, and a buffer may be twice as large as its contents.
    for part in &parts {
        let bytes = part.len() * ("message".len() + size_of::<i32>());
        assert!(bytes <= 2 << 20, "a part has {bytes} bytes");
    }
}

proptest! {
    /// However a file is cut into parts, and wherever decoding begins, all rows come once and in
    /// order.
    #[test]
    #[ignore = "slow"]
    fn the_parts_of_a_file_are_the_file(which in 0usize..6, first_row in 0u64..300, part_bytes in 1usize..20_000) {
        let file = real_files()[which].clone();
        let whole = messages(&decode(file.clone(), None).unwrap());
        let parts = parts(file, first_row, part_bytes).unwrap();
        prop_assert_eq!(&parts.concat()[..], &whole[first_row as usize..]);
    }
}

#[test]
fn a_column_that_was_added_later_is_null() {
    let other: ArrayRef = Arc::new(Int64Array::from(vec![1, 2]));
    let decoded = decode(foreign(vec![("other", other)]), None).unwrap();
    assert_eq!(decoded.chunks.len(), 0);
    assert_eq!(decoded.nulls, 2);
}

#[test]
fn what_rows_decode_to_is_known_from_the_footer() {
    let texts: ArrayRef = Arc::new(arrow_array::StringArray::from_iter_values(
        (0..1_000).map(|_| "message"),
    ));
    // A dictionary of one value, and run lengths.
    let file = foreign(vec![("data", texts)]);
    let opened = open(file.clone(), None).unwrap();
    assert_eq!(opened.decoded_bytes(), Some(1_000 * (7 + 4)));
    let encoded = encode(
        ["a message"; 100].into_iter().collect(),
        0,
        0,
        DataEncoding::Prefix.into(),
    )
    .unwrap();
    // `data` with an offset a value, and `seq`.
    assert_eq!(
        open(encoded, None).unwrap().decoded_bytes(),
        Some(100 * (9 + 4) + 100 * 8)
    );
}

/// The file has a dictionary, and its footer doesn't give the decoded size.
#[test]
fn a_file_of_unknown_size_comes_in_parts() {
    let text = "x".repeat(1 << 16);
    let texts: ArrayRef = Arc::new(arrow_array::StringArray::from_iter_values(
        (0..1_000).map(|_| &text),
    ));
    let rows = RecordBatch::try_from_iter([("data", texts)]).unwrap();
    let properties = WriterProperties::builder()
        .set_statistics_enabled(EnabledStatistics::None)
        .build();
    let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), Some(properties)).unwrap();
    writer.write(&rows).unwrap();
    let file = Bytes::from(writer.into_inner().unwrap());
    assert_eq!(open(file.clone(), None).unwrap().decoded_bytes(), None);
    let parts = parts(file, 0, 1 << 20).unwrap();
    assert_eq!(parts.concat().len(), 1_000);
    let most = parts
        .iter()
        .map(|part| part.len() * text.len())
        .max()
        .unwrap();
    assert!(most <= 5 << 20, "{most} bytes");
}

/// The file's rows are small except for the last ones, which together exceed the limit of an array.
#[test]
#[ignore = "slow"]
fn a_file_of_rows_of_all_sizes_comes_in_parts() {
    let large = "x".repeat(1 << 20);
    let small: ArrayRef = Arc::new(arrow_array::StringArray::from_iter_values(["a", &large]));
    let indices = Int32Array::from_iter_values((0..100_000).map(|row| i32::from(row >= 97_000)));
    let data: ArrayRef = Arc::new(arrow_array::DictionaryArray::new(indices, small));
    let rows = RecordBatch::try_from_iter([("data", data)]).unwrap();
    let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), None).unwrap();
    writer.write(&rows).unwrap();
    let file = Bytes::from(writer.into_inner().unwrap());

    let mut decoder = open(file, None).unwrap().decoder(0, 64 << 20);
    let mut received = 0;
    let mut bytes = 0;
    loop {
        let part = decoder.next_part().unwrap();
        received += part.rows;
        for chunk in &part.chunks {
            bytes += chunk.size(0..chunk.len());
        }
        if part.is_last {
            break;
        }
    }

    assert_eq!(received, 100_000);
    assert_eq!(bytes, 97_000 + (3_000 << 20));
}

/// Without the check, the stack overflows.
#[test]
fn a_schema_without_end_is_refused() {
    // Groups of one child each: a repetition, a name, and how many children.
    let groups = [0x35, 2, 0x18, 1, b'x', 0x15, 2, 0].repeat(300_000);
    // The version, the list of the schema's elements with its length, no rows, no row groups.
    let footer = [
        &[0x15, 2, 0x19, 0xfc, 0xe0, 0xa7, 0x12],
        groups.as_slice(),
        &[0x16, 0, 0x19, 0x0c, 0],
    ]
    .concat();
    let file = [
        b"PAR1",
        footer.as_slice(),
        &(footer.len() as u32).to_le_bytes(),
        b"PAR1",
    ]
    .concat();
    assert_eq!(
        decode(file.into(), None).unwrap_err().to_string(),
        "the schema in its footer is broken"
    );
}

#[test]
fn a_merged_file_has_every_column_of_any_file_and_a_checksum() {
    let ours = encode(Batch::from_iter(["a"]), 0, 0, DataFormat::default()).unwrap();
    let data: ArrayRef = Arc::new(BinaryArray::from_iter_values(["b"]));
    let wider = foreign(vec![
        ("amount", Arc::new(Int64Array::from(vec![7]))),
        ("data", data),
    ]);
    let files = [ours, wider].map(|file| open(file, Some(1)).unwrap());

    let encoded = merge(files.into(), &Default::default()).unwrap();
    let merged = Bytes::from(encoded.body);

    let decoded = decode(merged.clone(), Some(2)).unwrap();
    assert_eq!(messages(&decoded), [b"a", b"b"]);

    let mut reader = ParquetRecordBatchReaderBuilder::try_new(merged.clone())
        .unwrap()
        .build()
        .unwrap();
    let rows = reader.next().unwrap().unwrap();
    assert_eq!(
        *rows["amount"].as_primitive::<Int64Type>(),
        Int64Array::from(vec![None, Some(7)])
    );

    let mut damaged = merged.to_vec();
    damaged[10] ^= 1;
    let error = decode(damaged.into(), None).unwrap_err();
    assert_eq!(error.to_string(), "its checksum doesn't match");
}

#[test]
fn a_footer_may_declare_a_list_with_another_width_of_integers() {
    let data: ArrayRef = std::sync::Arc::new(arrow_array::BinaryArray::from_vec(vec![b"a"; 6]));
    let rows = RecordBatch::try_from_iter_with_nullable([("data", data, true)]).unwrap();
    let mut writer = parquet::arrow::ArrowWriter::try_new(Vec::new(), rows.schema(), None).unwrap();
    writer.write(&rows).unwrap();
    let mut file = writer.into_inner().unwrap();
    // The histogram of the definition levels is a list of two i64: 0 and 6.
    let at = file
        .windows(3)
        .rposition(|bytes| bytes == [0x26, 0x00, 0x0c])
        .unwrap();
    file[at] = 0x24;
    assert_eq!(open(file.into(), Some(6)).unwrap().rows(), 6);
}

#[test]
fn a_file_of_one_large_page_decodes_to_the_same() {
    for (count, longest) in [(200_000, 20), (300, 20_000), (2, 3_000_000)] {
        let sent = Vec::from_iter((0..count).map(|number: usize| {
            Vec::from_iter((0..number * 1_999_993 % longest).map(|at| (number + at) as u8))
        }));
        let mut batch = Batch::default();
        for message in &sent {
            batch.push_keyed((!message.is_empty()).then_some("key"), message);
        }
        assert!(batch.bytes() > 1 << 20);
        let file = encode(batch, 1, 0, DataFormat::default()).unwrap();
        assert!(messages(&decode(file, Some(count as u64)).unwrap()) == sent);
    }
}

#[test]
fn a_plain_file_is_uploaded_from_the_buffer_of_its_batch() {
    let mut batch = Batch::with_capacity(1, 1_000);
    batch.push(&[7; 1_000]);
    let message = batch.message(0).as_ptr();

    let file = super::encode(batch, 0, 0, DataFormat::default(), &Default::default()).unwrap();

    let mut buffers = file.body.iter();
    assert!(buffers.any(|buffer| buffer.as_ptr_range().contains(&message)));
}

/// A file of 2 MB, in which each message repeats the lowest byte of its number.
fn file_with_messages_of(bytes: usize) -> Bytes {
    let batch = (0..2_000_000 / bytes)
        .map(|number| vec![number as u8; bytes])
        .collect();
    encode(batch, 1, 0, DataFormat::default()).unwrap()
}

#[test]
fn messages_keep_their_file_in_memory_only_if_they_are_nearly_all_of_it() {
    for (message_bytes, is_kept) in [(1_000, true), (100, false)] {
        let file = file_with_messages_of(message_bytes);

        let decoded = decode(file.clone(), None).unwrap();

        assert_eq!(!file.is_unique(), is_kept, "{message_bytes} bytes");
        assert_eq!(decoded.chunks[0].size(3..5), 2 * message_bytes);
    }
}

#[test]
fn a_copy_of_a_message_frees_its_file() {
    let file = file_with_messages_of(1_000);
    let decoded = decode(file.clone(), None).unwrap();

    let copy = decoded.chunks[0].copy(7..8).unwrap();
    drop(decoded);

    assert!(file.is_unique());
    assert_eq!(copy.bytes().unwrap().get(0), [7; 1_000]);
}

#[test]
fn messages_that_stay_in_their_file_can_be_skipped_and_deleted() {
    let opened = open(file_with_messages_of(1_000), None).unwrap();
    let is_deleted: IsDeleted = Arc::new(|row| row == 6);
    let mut decoder = opened.decoder(5, usize::MAX).without(Some(is_deleted));

    let received = messages(&decoder.next_part().unwrap());

    assert_eq!(received.len(), 1_994);
    assert_eq!(received[..2], [[5; 1_000], [7; 1_000]]);
}
