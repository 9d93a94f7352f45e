//! Downloads a `--payload-file` that is given as `s3://BUCKET/KEY`. This form exists because a
//! Kubernetes Pod has no other place to get a large file from.

use std::path::Path;

use object_store::path::Path as Key;
use object_store::{GetOptions, ObjectMeta, ObjectStoreExt};
use tokio::runtime::Handle;

use crate::base::exit::Failure;
use crate::base::input::{Rereadable, too_large};
use crate::cli::given_file::cannot_use;
use crate::cli::storage::{BackendArg, StorageArgs};
use crate::spec::options::PayloadFileArgs;
use crate::spec::workload::{Records, RowTable};
use crate::transport::delta::connect_store;
use s3mq_queue::storage::{Store, one_line};

const FLAG: &str = "--payload-file";

/// How many bytes one request fetches. A large object is fetched in parts, so that no request times
/// out.
const PART_BYTES: u64 = 8 << 20;

/// Downloads `file` to a local copy if it is an `s3://` URL, and otherwise returns `None`. The call
/// blocks, like the reading of any other file that an option names.
pub(crate) fn copy_of(file: &Path, storage: &StorageArgs) -> Result<Option<Rereadable>, Failure> {
    let text = file.to_str().unwrap_or_default();
    if text.starts_with("http://") || text.starts_with("https://") {
        let problem = "s3mq reads no web address; download the file, or give an object of your \
                       store as s3://BUCKET/KEY";
        return Err(cannot_use(FLAG, file, &problem));
    }
    let Some(place) = text.strip_prefix("s3://") else {
        return Ok(None);
    };
    let (bucket, key) = place.split_once('/').unwrap_or_default();
    let key = match Key::parse(key) {
        Ok(parsed) if !key.is_empty() && !key.ends_with('/') => parsed,
        _ => return Err(cannot_use(FLAG, file, &"give an object as s3://BUCKET/KEY")),
    };

    let fetching = async {
        let store = connect_to_bucket(bucket, storage).await?;
        download(&store, &key).await
    };
    let fetched = tokio::task::block_in_place(|| Handle::current().block_on(fetching));
    let content = fetched.map_err(|failure| Failure {
        exit: failure.exit,
        ..cannot_use(FLAG, file, &failure.message)
    })?;
    Rereadable::copy(&content)
        .map(Some)
        .map_err(|error| cannot_use(FLAG, file, &error))
}

/// Downloads an `s3://` payload file, and points `args` at the local copy. The copy exists until
/// the returned value is dropped.
pub(crate) fn localize(
    args: &mut PayloadFileArgs,
    key_field: Option<&str>,
    rows: Option<&RowTable>,
    storage: &StorageArgs,
) -> Result<Option<Rereadable>, Failure> {
    let Some(file) = &mut args.payload_file else {
        return Ok(None);
    };
    let Some(copy) = copy_of(file, storage)? else {
        return Ok(None);
    };
    // Validate the records now, since a later error would name the copy instead of the object.
    let records = Records::read(copy.path(), args.payload_format, key_field)
        .map_err(|error| cannot_use(FLAG, file, &error))?;
    if let Some(table) = rows {
        table
            .check(&records)
            .map_err(|error| cannot_use(FLAG, file, &error))?;
    }
    *file = copy.path().to_owned();
    Ok(Some(copy))
}

/// Connects to the bucket that has the payload file.
async fn connect_to_bucket(bucket: &str, storage: &StorageArgs) -> Result<Store, Failure> {
    // The storage flags describe where the tables are, which may be another bucket or the embedded
    // store. Neither choice applies to the payload file, so both are cleared.
    let mut storage = storage.clone();
    storage.bucket = None;
    if storage.s3_backend == Some(BackendArg::Embedded) {
        storage.s3_backend = None;
    }

    let mut config = storage.resolve(Some(bucket))?;
    // The download gives up early, because the endpoint may be wrong, and no run has started that
    // would justify waiting out an outage.
    config.stall_timeout = config.stall_timeout.min(config.request_timeout);
    Ok(connect_store(config).await?)
}

/// Downloads an object in parts. Fails if the object is too large, or changes meanwhile.
async fn download(store: &Store, key: &Key) -> Result<Vec<u8>, Failure> {
    let failure = |error| download_failure(store, error);
    let object = metadata(store, key).await.map_err(failure)?;
    if object.size > Records::MAX_FILE_BYTES {
        return Err(Failure::usage(
            too_large(Records::MAX_FILE_BYTES).to_string(),
        ));
    }

    let mut content = Vec::with_capacity(object.size as usize);
    for from in (0..object.size).step_by(PART_BYTES as usize) {
        let range = Some((from..object.size.min(from + PART_BYTES)).into());
        let options = GetOptions {
            range,
            if_match: object.e_tag.clone(),
            ..GetOptions::default()
        };
        let response = store
            .objects()
            .get_opts(key, options)
            .await
            .map_err(failure)?;
        let part = response.bytes().await.map_err(failure)?;
        content.extend_from_slice(&part);
    }
    Ok(content)
}

/// Fetches an object's metadata with a HEAD request. If access is denied, a GET follows to obtain
/// the reason, because a HEAD response has no body.
async fn metadata(store: &Store, key: &Key) -> object_store::Result<ObjectMeta> {
    let answer = store.objects().head(key).await;
    if let Err(object_store::Error::PermissionDenied { .. }) = answer {
        store.objects().get_range(key, 0..1).await?;
    }
    answer
}

fn download_failure(store: &Store, error: object_store::Error) -> Failure {
    let place = store.config().describe();
    match error {
        object_store::Error::NotFound { .. } => {
            Failure::usage(format!("there is no such object in {place}"))
        }
        object_store::Error::Precondition { .. } => {
            Failure::runtime("it changed while it was read; start again")
        }
        error => Failure::runtime(format!("{} ({place})", one_line(&error))),
    }
}
