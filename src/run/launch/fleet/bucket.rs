//! The operations on a store that a fleet uses.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::{Error, ObjectMeta, ObjectStoreExt, PutMode};

use crate::base::exit::Failure;
use s3mq_queue::storage::{Requests, Store, one_line};

#[async_trait]
pub(crate) trait Bucket: Send + Sync {
    async fn get(&self, key: &Path) -> Result<Option<Bytes>, Failure>;

    /// Writes an object. With [`PutMode::Create`], an existing object is left unchanged, which is
    /// no error.
    async fn put(&self, key: &Path, body: Bytes, mode: PutMode) -> Result<(), Failure>;

    /// The objects below a prefix, sorted.
    async fn list(&self, prefix: &Path) -> Result<Vec<ObjectMeta>, Failure>;

    async fn delete(&self, keys: Vec<Path>) -> Result<(), Failure>;

    /// Whether a GET may block while a write to the same key is in progress.
    fn locks_keys(&self) -> bool;

    /// The requests that were sent so far.
    fn requests(&self) -> Requests;

    /// How long to wait for a store that answers nothing.
    fn stall_timeout(&self) -> Duration;
}

#[async_trait]
impl Bucket for Store {
    async fn get(&self, key: &Path) -> Result<Option<Bytes>, Failure> {
        let body = match self.objects().get(key).await {
            Ok(response) => response.bytes().await,
            Err(error) => Err(error),
        };
        match body {
            Ok(body) => Ok(Some(body)),
            Err(Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(failure(error)),
        }
    }

    async fn put(&self, key: &Path, body: Bytes, mode: PutMode) -> Result<(), Failure> {
        let creates = mode == PutMode::Create;
        match self.objects().put_opts(key, body.into(), mode.into()).await {
            Ok(_) => Ok(()),
            Err(Error::AlreadyExists { .. }) if creates => Ok(()),
            Err(error) => Err(failure(error)),
        }
    }

    async fn list(&self, prefix: &Path) -> Result<Vec<ObjectMeta>, Failure> {
        self.objects()
            .list(Some(prefix))
            .try_collect()
            .await
            .map_err(failure)
    }

    async fn delete(&self, keys: Vec<Path>) -> Result<(), Failure> {
        let keys = stream::iter(keys).map(Ok).boxed();
        let deleted = self.objects().delete_stream(keys);
        deleted.map_ok(drop).try_collect().await.map_err(failure)
    }

    fn locks_keys(&self) -> bool {
        self.may_lock_keys()
    }

    fn requests(&self) -> Requests {
        Store::requests(self)
    }

    fn stall_timeout(&self) -> Duration {
        self.config().stall_timeout
    }
}

fn failure(error: Error) -> Failure {
    Failure::runtime(one_line(&error))
}
