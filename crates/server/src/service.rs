//! The S3 operations. Any other operation answers `NotImplemented`, the default of the trait.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use s3mq_seam::random;
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::dto::*;
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{S3, S3Error, S3ErrorCode, S3Request, S3Response, S3Result, s3_error};

use super::blob::{Attributes, now};
use super::budget::Chunk;
use super::credentials::{Credentials, KnownKeys};
use super::directory::{self, SessionCheck, Sessions, is_directory};
use super::faults::{IgnoreCondition, RacyCondition};
use super::listing::{NameEncoding, Page, Position, Query, max_keys, page, rows};
use super::multipart::{MAX_PARTS, Upload, UploadedPart, Uploads, select_parts};
use super::objects::{
    OpenObject, ReadConditions, check_no_version, etag, receive, too_large, unreadable,
};
use super::store::{Conditions, Store, failed, precondition_failed};

/// Takes an object's attributes from the input of a PUT, a copy or a multipart upload. This is a
/// macro because those inputs have the same fields, but no common type.
macro_rules! attributes {
    ($input:ident) => {
        Attributes {
            cache_control: $input.cache_control,
            content_disposition: $input.content_disposition,
            content_encoding: $input.content_encoding,
            content_language: $input.content_language,
            content_type: $input.content_type,
            metadata: $input.metadata,
        }
    };
}

/// The region that the server reports. Clients treat `us-east-1` as "no particular region".
const REGION: &str = "us-east-1";

/// The content type of an object that was written without one, as in S3.
const UNTYPED: &str = "binary/octet-stream";

/// Maximum size of an XML body: enough for 10,000 parts, or for 1,000 keys of 1 KiB with every
/// character escaped.
const MAX_XML_BYTES: usize = 8 << 20;

/// Maximum size of an HTML form's fields, which are read before the form is refused.
const MAX_FORM_BYTES: usize = 64 << 10;

pub(super) struct Service {
    pub(super) store: Arc<Store>,
    pub(super) uploads: Uploads,
    pub(super) sessions: Sessions,
    /// Maximum size of an object.
    pub(super) max_object_bytes: u64,
}

pub(super) fn build(store: Store, credentials: Credentials, max_object_bytes: u64) -> S3Service {
    let mut config = S3Config::default();
    config.xml_max_body_size = MAX_XML_BYTES;
    // Uploads by HTML forms are not implemented. Without these limits, `s3s` would buffer a form's
    // whole file before it checks the signature.
    config.post_object_max_file_size = 0;
    config.form_max_fields_size = MAX_FORM_BYTES;
    // `s3s` needs no limit on the size of an object, since the service enforces `max_object_bytes`.
    config.put_object_max_size = None;
    // By default, boto3 presigns URLs with signature version 2.
    config.enable_sig_v2 = true;
    let sessions = Sessions::default();
    let service = Service {
        sessions: sessions.clone(),
        store: Arc::new(store),
        uploads: Uploads::default(),
        max_object_bytes,
    };
    let mut builder = S3ServiceBuilder::new(service);
    builder.set_access(SessionCheck {
        sessions: sessions.clone(),
        server_access_key: credentials.access_key.clone(),
    });
    builder.set_auth(KnownKeys {
        credentials,
        sessions,
    });
    builder.set_route(crate::model::Listen);
    builder.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
    builder.build()
}

impl Service {
    /// Runs a write operation: on a blocking thread if the store is on disk, and inline otherwise.
    pub(super) async fn write<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> S3Result<T> + Send + 'static,
    ) -> S3Result<T> {
        if self.store.blocks() {
            self.write_blocking(work).await
        } else {
            work(&self.store)
        }
    }

    /// A page of a bucket's listing.
    fn page(
        &self,
        bucket: &str,
        prefix: &Option<String>,
        delimiter: &Option<String>,
        after: Position,
        max_keys: usize,
    ) -> S3Result<Page> {
        let query = Query {
            prefix: prefix.as_deref().unwrap_or_default(),
            // An empty delimiter means none.
            delimiter: delimiter
                .as_deref()
                .filter(|delimiter| !delimiter.is_empty()),
            after,
            max_keys,
        };
        Ok(page(&self.store.bucket(bucket)?.objects.read(), &query))
    }

    /// Runs a write operation on a blocking thread, even if the store is in memory.
    pub(super) async fn write_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> S3Result<T> + Send + 'static,
    ) -> S3Result<T> {
        let store = self.store.clone();
        s3mq_seam::spawn_blocking(move || work(&store))
            .await
            .map_err(S3Error::internal_error)?
    }
}

/// Whether a fault rule says to ignore the request's conditions. The rule can't remove their
/// headers itself, because the headers are signed and the signature is checked later.
fn ignores_conditions<T>(request: &S3Request<T>) -> bool {
    request.extensions.get::<IgnoreCondition>().is_some()
}

/// The result for one key of a `DeleteObjects` request.
struct Deletion {
    key: String,
    result: S3Result<()>,
}

/// Deletes the objects one by one. A failure doesn't stop the rest.
fn delete_each(store: &Store, bucket: &str, objects: Vec<ObjectIdentifier>) -> Vec<Deletion> {
    let mut deletions = Vec::with_capacity(objects.len());
    for object in objects {
        let conditions = Conditions {
            if_match: object.e_tag.map(ETagCondition::ETag),
            if_none_match: None,
        };
        let result = store.delete(bucket, &object.key, &conditions);
        deletions.push(Deletion {
            key: object.key,
            result,
        });
    }
    deletions
}

type Answer<T> = S3Result<S3Response<T>>;

#[async_trait::async_trait]
impl S3 for Service {
    async fn list_buckets(&self, _: S3Request<ListBucketsInput>) -> Answer<ListBucketsOutput> {
        let mut buckets = Vec::new();
        for (name, created) in self.store.bucket_names() {
            buckets.push(Bucket {
                name: Some(name),
                creation_date: Some(Timestamp::from(created)),
                ..Bucket::default()
            });
        }
        let owner = Owner {
            id: Some("s3mq".to_owned()),
            ..Owner::default()
        };
        let output = ListBucketsOutput {
            buckets: Some(buckets),
            owner: Some(owner),
            ..ListBucketsOutput::default()
        };
        Ok(S3Response::new(output))
    }

    async fn head_bucket(&self, request: S3Request<HeadBucketInput>) -> Answer<HeadBucketOutput> {
        self.store.bucket(&request.input.bucket)?;
        let bucket_region = Some(REGION.to_owned());
        Ok(S3Response::new(HeadBucketOutput {
            bucket_region,
            ..HeadBucketOutput::default()
        }))
    }

    async fn create_bucket(
        &self,
        request: S3Request<CreateBucketInput>,
    ) -> Answer<CreateBucketOutput> {
        let bucket = request.input.bucket;
        let location = Some(format!("/{bucket}"));
        self.write(move |store| store.create_bucket(&bucket))
            .await?;
        Ok(S3Response::new(CreateBucketOutput {
            location,
            ..Default::default()
        }))
    }

    async fn delete_bucket(
        &self,
        request: S3Request<DeleteBucketInput>,
    ) -> Answer<DeleteBucketOutput> {
        self.write(move |store| store.delete_bucket(&request.input.bucket))
            .await?;
        Ok(S3Response::new(DeleteBucketOutput::default()))
    }

    async fn create_session(
        &self,
        request: S3Request<CreateSessionInput>,
    ) -> Answer<CreateSessionOutput> {
        let bucket = request.input.bucket;
        self.store.bucket(&bucket)?;
        if !is_directory(&bucket) {
            return Err(s3_error!(
                NotImplemented,
                "Only directory buckets have sessions."
            ));
        }
        Ok(S3Response::new(CreateSessionOutput {
            credentials: self.sessions.create(bucket),
            ..CreateSessionOutput::default()
        }))
    }

    async fn list_objects_v2(
        &self,
        request: S3Request<ListObjectsV2Input>,
    ) -> Answer<ListObjectsV2Output> {
        let input = request.input;
        let after = match (&input.continuation_token, &input.start_after) {
            (Some(token), _) => Position::from_token(token).ok_or_else(|| {
                s3_error!(
                    InvalidArgument,
                    "The continuation token is not one of this server's."
                )
            })?,
            (None, Some(key)) => Position::Key(key.clone()),
            (None, None) => Position::Start,
        };
        let max_keys = max_keys(input.max_keys)?;
        let mut page = self.page(
            &input.bucket,
            &input.prefix,
            &input.delimiter,
            after,
            max_keys,
        )?;
        if is_directory(&input.bucket) {
            directory::check_listing(&input)?;
            // AWS doesn't sort the listings of a directory bucket. Reversing the page exposes
            // clients that rely on sorted keys.
            page.objects.reverse();
        }
        let encoding = NameEncoding::new(input.encoding_type.as_ref());
        let next = page.next.as_ref().map(Position::token);
        let key_count = page.objects.len() + page.prefixes.len();
        let (contents, common_prefixes) = rows(page, encoding);
        Ok(S3Response::new(ListObjectsV2Output {
            name: Some(input.bucket),
            prefix: Some(encoding.encode(input.prefix.unwrap_or_default())),
            delimiter: input.delimiter.map(|delimiter| encoding.encode(delimiter)),
            start_after: input.start_after.map(|key| encoding.encode(key)),
            encoding_type: input.encoding_type,
            max_keys: Some(max_keys as i32),
            key_count: Some(key_count as i32),
            continuation_token: input.continuation_token,
            is_truncated: Some(next.is_some()),
            next_continuation_token: next,
            contents: Some(contents),
            common_prefixes: Some(common_prefixes),
            ..ListObjectsV2Output::default()
        }))
    }

    async fn list_objects(
        &self,
        request: S3Request<ListObjectsInput>,
    ) -> Answer<ListObjectsOutput> {
        let input = request.input;
        // If the marker is a common prefix from the previous page, skip all keys with that prefix.
        let after = match &input.marker {
            Some(marker) if is_common_prefix(marker, &input) => Position::Prefix(marker.clone()),
            Some(marker) => Position::Key(marker.clone()),
            None => Position::Start,
        };
        let max_keys = max_keys(input.max_keys)?;
        let mut page = self.page(
            &input.bucket,
            &input.prefix,
            &input.delimiter,
            after,
            max_keys,
        )?;
        let encoding = NameEncoding::new(input.encoding_type.as_ref());
        let next = page
            .next
            .take()
            .map(|position| encoding.encode(position.name()));
        let (contents, common_prefixes) = rows(page, encoding);
        Ok(S3Response::new(ListObjectsOutput {
            name: Some(input.bucket),
            prefix: Some(encoding.encode(input.prefix.unwrap_or_default())),
            marker: Some(encoding.encode(input.marker.unwrap_or_default())),
            delimiter: input.delimiter.map(|delimiter| encoding.encode(delimiter)),
            encoding_type: input.encoding_type,
            max_keys: Some(max_keys as i32),
            is_truncated: Some(next.is_some()),
            next_marker: next,
            contents: Some(contents),
            common_prefixes: Some(common_prefixes),
            ..ListObjectsOutput::default()
        }))
    }

    async fn put_object(&self, mut request: S3Request<PutObjectInput>) -> Answer<PutObjectOutput> {
        if ignores_conditions(&request) {
            request.input.if_match = None;
            request.input.if_none_match = None;
        }
        let input = request.input;
        let race = request.extensions.get::<RacyCondition>().copied();
        if input.write_offset_bytes.is_some() || input.sse_customer_key.is_some() {
            return Err(s3_error!(
                NotImplemented,
                "Appending and encryption are not implemented."
            ));
        }
        let attributes = attributes!(input);
        let body = receive(
            input.body,
            input.content_length,
            self.max_object_bytes,
            &self.store.budget,
        )
        .await?;
        let is_conditional = input.if_match.is_some() || input.if_none_match.is_some();
        let mut conditions = Conditions {
            if_match: input.if_match,
            if_none_match: input.if_none_match,
        };
        let bucket = input.bucket;
        let key = input.key;
        if let Some(RacyCondition(gap)) = race
            && is_conditional
        {
            // Inject the race: check the preconditions now and write unconditionally later, so that
            // another write can slip in between.
            conditions.check(self.store.bucket(&bucket)?.object(&key).as_deref())?;
            conditions = Conditions::default();
            tokio::time::sleep(gap).await;
        }
        let info = self
            .write(move |store| store.put(&bucket, &key, &conditions, attributes, vec![body]))
            .await?;
        Ok(S3Response::new(PutObjectOutput {
            e_tag: Some(etag(&info)),
            ..PutObjectOutput::default()
        }))
    }

    async fn get_object(&self, request: S3Request<GetObjectInput>) -> Answer<GetObjectOutput> {
        let input = request.input;
        if input.part_number.is_some() {
            return Err(s3_error!(
                NotImplemented,
                "Reading single parts is not implemented."
            ));
        }
        check_no_version(input.version_id.as_deref())?;
        let conditions = ReadConditions {
            if_match: input.if_match,
            if_none_match: input.if_none_match,
            if_modified_since: input.if_modified_since,
            if_unmodified_since: input.if_unmodified_since,
        };
        let OpenObject { object, span, body } = self
            .read(&input.bucket, &input.key, input.range, &conditions)
            .await?;
        let info = &object.info;
        let attributes = info.attributes.clone();
        let content_range = input
            .range
            .map(|_| format!("bytes {}-{}/{}", span.start, span.end - 1, info.size));
        Ok(S3Response::new(GetObjectOutput {
            accept_ranges: Some("bytes".to_owned()),
            body: Some(body),
            cache_control: attributes.cache_control,
            content_disposition: attributes.content_disposition,
            content_encoding: attributes.content_encoding,
            content_language: attributes.content_language,
            content_length: Some((span.end - span.start) as i64),
            content_range,
            content_type: Some(
                attributes
                    .content_type
                    .unwrap_or_else(|| UNTYPED.to_owned()),
            ),
            e_tag: Some(etag(info)),
            last_modified: Some(Timestamp::from(info.modified)),
            metadata: attributes.metadata,
            ..GetObjectOutput::default()
        }))
    }

    async fn head_object(&self, request: S3Request<HeadObjectInput>) -> Answer<HeadObjectOutput> {
        let input = request.input;
        check_no_version(input.version_id.as_deref())?;
        let object = self.store.object(&input.bucket, &input.key)?;
        let info = &object.info;
        let conditions = ReadConditions {
            if_match: input.if_match,
            if_none_match: input.if_none_match,
            if_modified_since: input.if_modified_since,
            if_unmodified_since: input.if_unmodified_since,
        };
        conditions.check(info)?;
        let attributes = info.attributes.clone();
        Ok(S3Response::new(HeadObjectOutput {
            accept_ranges: Some("bytes".to_owned()),
            cache_control: attributes.cache_control,
            content_disposition: attributes.content_disposition,
            content_encoding: attributes.content_encoding,
            content_language: attributes.content_language,
            content_length: Some(info.size as i64),
            content_type: Some(
                attributes
                    .content_type
                    .unwrap_or_else(|| UNTYPED.to_owned()),
            ),
            e_tag: Some(etag(info)),
            last_modified: Some(Timestamp::from(info.modified)),
            metadata: attributes.metadata,
            ..HeadObjectOutput::default()
        }))
    }

    async fn copy_object(
        &self,
        mut request: S3Request<CopyObjectInput>,
    ) -> Answer<CopyObjectOutput> {
        if ignores_conditions(&request) {
            request.input.if_match = None;
            request.input.if_none_match = None;
        }
        let input = request.input;
        let CopySource::Bucket {
            bucket: from_bucket,
            key: from_key,
            version_id,
        } = &input.copy_source
        else {
            return Err(s3_error!(
                NotImplemented,
                "Access points are not implemented."
            ));
        };
        check_no_version(version_id.as_deref())?;
        let source_conditions = ReadConditions {
            if_match: input.copy_source_if_match,
            if_none_match: input.copy_source_if_none_match,
            if_modified_since: input.copy_source_if_modified_since,
            if_unmodified_since: input.copy_source_if_unmodified_since,
        };
        let source = self
            .read(from_bucket, from_key, None, &source_conditions)
            .await;
        let OpenObject { object, body, .. } = source.map_err(|error| match error.code() {
            // A copy answers 412 if a GET would answer 304.
            S3ErrorCode::NotModified => precondition_failed(),
            _ => error,
        })?;
        let held = Arc::new(self.store.budget.take(object.info.size).map_err(failed)?);
        let chunks: Vec<Bytes> = body.try_collect().await.map_err(unreadable)?;
        let pieces = chunks
            .into_iter()
            .map(|bytes| Chunk {
                bytes,
                _held: held.clone(),
            })
            .collect();
        let attributes = match input.metadata_directive {
            Some(directive) if directive.as_str() == MetadataDirective::REPLACE => {
                attributes!(input)
            }
            _ => object.info.attributes.clone(),
        };
        let conditions = Conditions {
            if_match: input.if_match,
            if_none_match: input.if_none_match,
        };
        let bucket = input.bucket;
        let key = input.key;
        let info = self
            .write(move |store| store.put(&bucket, &key, &conditions, attributes, pieces))
            .await?;
        let result = CopyObjectResult {
            e_tag: Some(etag(&info)),
            last_modified: Some(Timestamp::from(info.modified)),
            ..CopyObjectResult::default()
        };
        Ok(S3Response::new(CopyObjectOutput {
            copy_object_result: Some(result),
            ..CopyObjectOutput::default()
        }))
    }

    async fn delete_object(
        &self,
        mut request: S3Request<DeleteObjectInput>,
    ) -> Answer<DeleteObjectOutput> {
        if ignores_conditions(&request) {
            request.input.if_match = None;
        }
        let input = request.input;
        check_no_version(input.version_id.as_deref())?;
        if input.if_match_last_modified_time.is_some() || input.if_match_size.is_some() {
            return Err(s3_error!(
                NotImplemented,
                "Of a DELETE's conditions, only If-Match is implemented."
            ));
        }
        let conditions = Conditions {
            if_match: input.if_match,
            if_none_match: None,
        };
        self.write(move |store| store.delete(&input.bucket, &input.key, &conditions))
            .await?;
        Ok(S3Response::new(DeleteObjectOutput::default()))
    }

    async fn delete_objects(
        &self,
        request: S3Request<DeleteObjectsInput>,
    ) -> Answer<DeleteObjectsOutput> {
        let input = request.input;
        let objects = input.delete.objects;
        if objects.len() > 1000 {
            return Err(s3_error!(
                MalformedXML,
                "At most 1000 keys can be deleted at once."
            ));
        }
        if objects
            .iter()
            .any(|object| object.last_modified_time.is_some() || object.size.is_some())
        {
            return Err(s3_error!(
                NotImplemented,
                "Of a DELETE's conditions, only ETag is implemented."
            ));
        }
        for object in &objects {
            check_no_version(object.version_id.as_deref())?;
        }
        self.store.bucket(&input.bucket)?;

        let deletions = self
            .write(move |store| Ok(delete_each(store, &input.bucket, objects)))
            .await?;
        let quiet = input.delete.quiet.unwrap_or_default();
        let mut deleted = Vec::new();
        let mut errors = Vec::new();
        for Deletion { key, result } in deletions {
            match result {
                Ok(()) if quiet => {}
                Ok(()) => deleted.push(DeletedObject {
                    key: Some(key),
                    ..DeletedObject::default()
                }),
                Err(error) => errors.push(Error {
                    code: Some(error.code().as_str().to_owned()),
                    key: Some(key),
                    message: error.message().map(str::to_owned),
                    version_id: None,
                }),
            }
        }
        Ok(S3Response::new(DeleteObjectsOutput {
            deleted: Some(deleted),
            errors: Some(errors),
            ..DeleteObjectsOutput::default()
        }))
    }

    async fn create_multipart_upload(
        &self,
        request: S3Request<CreateMultipartUploadInput>,
    ) -> Answer<CreateMultipartUploadOutput> {
        let input = request.input;
        if input.sse_customer_key.is_some() {
            return Err(s3_error!(NotImplemented, "Encryption is not implemented."));
        }
        self.store.bucket(&input.bucket)?;
        let attributes = attributes!(input);
        let bucket = input.bucket.clone();
        let key = input.key.clone();
        let held = self
            .store
            .budget
            .take(attributes.entry_bytes(&key))
            .map_err(failed)?;
        let upload = Upload {
            bucket,
            key,
            attributes,
            parts: BTreeMap::new(),
            _held: held,
        };
        let id = random::id().simple().to_string();
        self.uploads.insert(id.clone(), upload);
        Ok(S3Response::new(CreateMultipartUploadOutput {
            bucket: Some(input.bucket),
            key: Some(input.key),
            upload_id: Some(id),
            ..CreateMultipartUploadOutput::default()
        }))
    }

    async fn upload_part(&self, request: S3Request<UploadPartInput>) -> Answer<UploadPartOutput> {
        let input = request.input;
        let id = &input.upload_id;
        let bucket = &input.bucket;
        let key = &input.key;
        let number = input.part_number;
        if !(1..=MAX_PARTS).contains(&number) {
            return Err(s3_error!(
                InvalidArgument,
                "A part's number is 1 to {MAX_PARTS}."
            ));
        }
        // The upload is looked up first, so that no body is received for an unknown upload.
        let other_parts_bytes = self
            .uploads
            .with(id, bucket, key, |upload| upload.bytes_without(number))?;
        let max_part_bytes = self.max_object_bytes.saturating_sub(other_parts_bytes);
        let piece = receive(
            input.body,
            input.content_length,
            max_part_bytes,
            &self.store.budget,
        )
        .await?;
        let tag = random::id().simple().to_string();
        let part = Arc::new(UploadedPart {
            etag: tag.clone(),
            modified: now(),
            piece,
        });
        self.uploads.with(id, bucket, key, |upload| {
            // Check the total size again, since other parts may have been uploaded concurrently.
            if upload.bytes_without(number) + part.size() > self.max_object_bytes {
                return Err(too_large());
            }
            upload.parts.insert(number, part);
            Ok(())
        })??;
        Ok(S3Response::new(UploadPartOutput {
            e_tag: Some(ETag::Strong(tag)),
            ..UploadPartOutput::default()
        }))
    }

    async fn list_parts(&self, request: S3Request<ListPartsInput>) -> Answer<ListPartsOutput> {
        let input = request.input;
        let after = input.part_number_marker.unwrap_or(0);
        let count = input
            .max_parts
            .and_then(|count| usize::try_from(count).ok())
            .unwrap_or(1000)
            .min(1000);
        let mut parts: Vec<Part> =
            self.uploads
                .with(&input.upload_id, &input.bucket, &input.key, |upload| {
                    let later = upload.parts.iter().filter(|(number, _)| **number > after);
                    // Fetch one extra entry to learn whether the listing is truncated.
                    later
                        .take(count + 1)
                        .map(|(number, part)| part.describe(*number))
                        .collect()
                })?;
        let is_truncated = parts.len() > count;
        parts.truncate(count);
        Ok(S3Response::new(ListPartsOutput {
            bucket: Some(input.bucket),
            key: Some(input.key),
            upload_id: Some(input.upload_id),
            part_number_marker: Some(after),
            max_parts: Some(count as i32),
            is_truncated: Some(is_truncated),
            next_part_number_marker: parts.last().and_then(|part| part.part_number),
            parts: Some(parts),
            ..ListPartsOutput::default()
        }))
    }

    async fn complete_multipart_upload(
        &self,
        mut request: S3Request<CompleteMultipartUploadInput>,
    ) -> Answer<CompleteMultipartUploadOutput> {
        if ignores_conditions(&request) {
            request.input.if_match = None;
            request.input.if_none_match = None;
        }
        let input = request.input;
        let asked = input
            .multipart_upload
            .and_then(|upload| upload.parts)
            .unwrap_or_default();
        // The upload stays until its object is written, so that a client can retry after a failed
        // condition.
        let (attributes, pieces) =
            self.uploads
                .with(&input.upload_id, &input.bucket, &input.key, |upload| {
                    let pieces = select_parts(&upload.parts, &asked)?;
                    Ok::<_, S3Error>((upload.attributes.clone(), pieces))
                })??;
        let conditions = Conditions {
            if_match: input.if_match,
            if_none_match: input.if_none_match,
        };
        let bucket = input.bucket.clone();
        let key = input.key.clone();
        // Concatenating the parts is slow even in memory, so it always runs on a blocking thread.
        let info = self
            .write_blocking(move |store| store.put(&bucket, &key, &conditions, attributes, pieces))
            .await?;
        self.uploads.remove(&input.upload_id);
        Ok(S3Response::new(CompleteMultipartUploadOutput {
            location: Some(format!("/{}/{}", input.bucket, input.key)),
            bucket: Some(input.bucket),
            key: Some(input.key),
            e_tag: Some(etag(&info)),
            ..CompleteMultipartUploadOutput::default()
        }))
    }

    async fn abort_multipart_upload(
        &self,
        request: S3Request<AbortMultipartUploadInput>,
    ) -> Answer<AbortMultipartUploadOutput> {
        let input = request.input;
        // This fails unless the upload exists for this bucket and key.
        self.uploads
            .with(&input.upload_id, &input.bucket, &input.key, |_| ())?;
        self.uploads.remove(&input.upload_id);
        Ok(S3Response::new(AbortMultipartUploadOutput::default()))
    }
}

/// Whether `name` is a common prefix of this listing: it extends the requested prefix and ends with
/// the delimiter. The requested prefix itself doesn't count.
fn is_common_prefix(name: &str, listing: &ListObjectsInput) -> bool {
    let prefix = listing.prefix.as_deref().unwrap_or_default();
    let delimiter = listing.delimiter.as_deref().unwrap_or_default();
    let Some(rest) = name.strip_prefix(prefix) else {
        return false;
    };
    !delimiter.is_empty() && rest.ends_with(delimiter)
}
