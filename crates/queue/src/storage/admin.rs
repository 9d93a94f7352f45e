//! Bucket administration through the AWS SDK, for operations that `object_store` doesn't have.

use std::sync::Arc;

use aws_sdk_s3::Client;
use aws_sdk_s3::operation::create_bucket::CreateBucketError;
use aws_sdk_s3::types::{BucketLocationConstraint, CreateBucketConfiguration};
use futures::future::BoxFuture;

use super::PREFLIGHT;
use super::config::Settings;
use super::config::lake_path::Prefix;
use super::connection::freezes::sleep_unfrozen;
use super::error::StoreError;
use super::retry::RetryingStore;

/// Administers the one bucket of a [`super::Store`]. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Admin {
    pub(super) client: Client,
    pub(super) config: Arc<Settings>,
    pub(super) objects: RetryingStore,
}

impl Admin {
    /// The SDK's own client, for benchmarks that compare with it.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Tests the endpoint, the credentials and the bucket by listing one key below `prefix`. The
    /// error says what to do.
    pub(crate) fn diagnose<'a>(
        &'a self,
        prefix: &'a Prefix,
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            if self.config.is_directory_bucket() {
                return self.probe_in_session(prefix).await;
            }
            // This directory is small. To find a table's first key, MinIO would read all names of
            // its log.
            let directory = prefix.child(PREFLIGHT).directory();
            let list = self
                .client
                .list_objects_v2()
                .bucket(&self.config.bucket)
                .prefix(directory)
                .max_keys(1);
            // The SDK enforces the request and retry timeouts, but not the stall timeout.
            let listed = tokio::select! {
                biased;
                listed = list.send() => listed,
                () = sleep_unfrozen(self.config.stall_timeout) => {
                    return Err(StoreError::probe_timed_out(&self.config));
                }
            };
            listed
                .map(drop)
                .map_err(|error| StoreError::from_sdk(&self.config, "LIST", &error))
        })
    }

    /// Lists one key of a directory bucket. The request goes through the queue's client, because
    /// the SDK would test a session of its own.
    async fn probe_in_session(&self, prefix: &Prefix) -> Result<(), StoreError> {
        let listed = self.objects.first_key(&prefix.directory()).await;
        listed
            .map(drop)
            .map_err(|error| StoreError::from_request(&self.config, "LIST", &error))
    }

    /// Creates the bucket, unless it exists and is ours.
    pub(crate) fn ensure_bucket(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            if self.config.is_directory_bucket() {
                let problem = "s3mq doesn't create directory buckets; use the AWS console \
                    or `aws s3api create-bucket`";
                return Err(StoreError::other(problem.to_owned()));
            }
            let mut request = self.client.create_bucket().bucket(&self.config.bucket);
            let region = &self.config.region;
            // AWS requires the region in the request, except for us-east-1; other servers don't
            // know their region.
            if self.config.is_aws() && region != "us-east-1" {
                let configuration = CreateBucketConfiguration::builder()
                    .location_constraint(BucketLocationConstraint::from(region.as_str()))
                    .build();
                request = request.create_bucket_configuration(configuration);
            }

            let Err(error) = request.send().await else {
                return Ok(());
            };
            match error.as_service_error() {
                Some(CreateBucketError::BucketAlreadyOwnedByYou(_)) => Ok(()),
                _ => Err(StoreError::from_sdk(&self.config, "CreateBucket", &error)),
            }
        })
    }
}
