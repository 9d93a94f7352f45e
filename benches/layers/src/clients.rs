//! Plain PUTs and GETs, through the AWS SDK or `object_store`. Both clients come from one
//! [`Store`], so they have the same endpoint, credentials, timeouts, request counting and payload
//! signing.

use aws_sdk_s3::operation::get_object::GetObjectError;
use aws_sdk_s3::primitives::ByteStream;
use bytes::Bytes;
use object_store::path::Path;
use object_store::{Error, ObjectStoreExt, PutMode};

use s3mq::cli::Failure;
use s3mq_queue::storage::{Prefix, Store, one_line};

/// The library that sends the requests.
#[derive(Clone, Copy, Debug)]
pub(super) enum Library {
    AwsSdk,
    ObjectStore,
}

/// PUTs and GETs objects below a prefix.
#[derive(Clone, Debug)]
pub(super) struct Client {
    pub(super) store: Store,
    pub(super) prefix: Prefix,
    pub(super) library: Library,
}

impl Client {
    /// The key for the object `name`. It is below `_s3mq/`, which holds only s3mq's objects, so the
    /// queue's cleanup will delete it.
    fn key(&self, name: &str) -> Path {
        self.prefix.join(&format!("_s3mq/{name}"))
    }

    /// PUTs an object, with `If-None-Match: *` if `mode` is [`PutMode::Create`].
    pub(super) async fn put(&self, name: &str, body: Bytes, mode: PutMode) -> Result<(), Failure> {
        let key = self.key(name);
        match self.library {
            Library::AwsSdk => self.put_with_sdk(&key, body, mode).await,
            Library::ObjectStore => self.put_with_object_store(&key, body, mode).await,
        }
    }

    /// GETs an object. Returns `None` if it doesn't exist.
    pub(super) async fn get(&self, name: &str) -> Result<Option<Bytes>, Failure> {
        let key = self.key(name);
        match self.library {
            Library::AwsSdk => self.get_with_sdk(&key).await,
            Library::ObjectStore => self.get_with_object_store(&key).await,
        }
    }

    async fn put_with_object_store(
        &self,
        key: &Path,
        body: Bytes,
        mode: PutMode,
    ) -> Result<(), Failure> {
        let objects = self.store.objects();
        match objects.put_opts(key, body.into(), mode.into()).await {
            Ok(_) => Ok(()),
            Err(error) => Err(failed("PUT", key, &error)),
        }
    }

    async fn put_with_sdk(&self, key: &Path, body: Bytes, mode: PutMode) -> Result<(), Failure> {
        let client = self.store.admin().client();
        let config = self.store.config();
        let mut request = client
            .put_object()
            .bucket(&config.bucket)
            .key(key.as_ref())
            .body(ByteStream::from(body));
        if mode == PutMode::Create {
            request = request.if_none_match("*");
        }
        let mut request = request.customize();
        if config.unsigned_payload() {
            request = request.disable_payload_signing();
        }

        match request.send().await {
            Ok(_) => Ok(()),
            Err(error) => Err(failed("PUT", key, &error)),
        }
    }

    async fn get_with_object_store(&self, key: &Path) -> Result<Option<Bytes>, Failure> {
        let object = match self.store.objects().get(key).await {
            Ok(object) => object,
            Err(Error::NotFound { .. }) => return Ok(None),
            Err(error) => return Err(failed("GET", key, &error)),
        };
        match object.bytes().await {
            Ok(body) => Ok(Some(body)),
            Err(error) => Err(failed("GET", key, &error)),
        }
    }

    async fn get_with_sdk(&self, key: &Path) -> Result<Option<Bytes>, Failure> {
        let client = self.store.admin().client();
        let request = client
            .get_object()
            .bucket(&self.store.config().bucket)
            .key(key.as_ref());
        let object = match request.send().await {
            Ok(object) => object,
            Err(error) => {
                if let Some(GetObjectError::NoSuchKey(_)) = error.as_service_error() {
                    return Ok(None);
                }
                return Err(failed("GET", key, &error));
            }
        };
        match object.body.collect().await {
            Ok(body) => Ok(Some(body.into_bytes())),
            Err(error) => Err(failed("GET", key, &error)),
        }
    }
}

fn failed(method: &str, key: &Path, error: &(dyn std::error::Error + 'static)) -> Failure {
    Failure::runtime(format!("{method} of {key} failed: {}", one_line(error)))
}
