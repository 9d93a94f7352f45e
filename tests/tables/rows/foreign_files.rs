//! Data files of other writers that can't be taken at their word.

use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array, RecordBatch};
use parquet::file::properties::WriterProperties;

use super::following::{Foreign, file, plain};
use super::*;
use crate::common::streams::{add, put_bytes};

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_number_of_rows_is_named() {
    let store = &TestStore::embedded().await;
    let cents: ArrayRef = Arc::new(Int64Array::from(vec![1, 2, 3]));
    let intact = file(&RecordBatch::try_from_iter([("cents", cents)]).unwrap(), WriterProperties::default());
    // In Thrift, the footer's total of 3 rows, and then the list of one row group.
    let total = intact.windows(4).position(|bytes| bytes == [0x16, 6, 0x19, 0x1c]).unwrap();
    let mut without_total = intact.clone();
    without_total[total + 1] = 0;
    for (file, source) in [(intact, "the log"), (without_total, "its footer")] {
        let mut table = Foreign::new(store, plain(&orders())).await;
        put_bytes(store, &format!("{}/a.parquet", prefix(&table.lake)).into(), file).await;
        table.commit(&[add("a.parquet", 0).parse().unwrap()]).await;
        for arguments in [&["receive"][..], &["receive", "--subscription", "s"]] {
            let (code, _, errors) = s3mq(store, &table.lake, arguments, b"");
            let cause = format!("3 rows instead of 0, the number in {source}): an unknown number");
            assert!(code == 3 && errors.contains(&cause), "{arguments:?}: {code}, {errors}");
        }
    }
}
