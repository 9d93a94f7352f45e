//! Stores that refuse every ETag in quotes.

use object_store::client::{HttpError, HttpRequest, HttpResponse, HttpService};
use s3mq_testkit::{ACCESS_KEY, BUCKET, S3, SECRET_KEY};

use super::*;
use crate::lease::Lease;

/// A store that returns ETags in quotes, but matches only ETags without quotes, as Ceph does.
#[derive(Debug)]
struct Quoting {
    connection: Arc<Connection>,
    /// Whether the store ignores an `If-Match` whose ETag has no quotes.
    ignores_bare: bool,
}

#[async_trait::async_trait]
impl HttpService for Quoting {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let condition = request.headers().get("if-match");
        let is_bare = condition.is_some_and(|tag| !tag.as_bytes().starts_with(b"\""));
        if self.ignores_bare && is_bare {
            request.headers_mut().remove("if-match");
        }
        let mut answer = self.connection.call(request).await?;
        if let Some(tag) = answer.headers_mut().get_mut("etag") {
            *tag = format!("\"{}\"", tag.to_str().unwrap()).parse().unwrap();
        }
        Ok(answer)
    }
}

#[s3mq_testkit::test]
async fn bare_etags_are_used_only_if_the_store_refuses_stale_ones() {
    for ignores_bare in [false, true] {
        let bucket = Arc::default();
        let server = S3::default()
            .start_in_front_of(Arc::new(Quoting {
                connection: Connection::open(&bucket),
                ignores_bare,
            }))
            .await;
        // The first process meets the refusal when it renews the lease, and the second when it
        // takes it.
        for generation in 1..=2 {
            let config =
                Config::of_server(&server.endpoint(), BUCKET, ACCESS_KEY, SECRET_KEY).unwrap();
            let store = Store::connect(config).await.unwrap();
            let held = async {
                let lease = Lease::take(&store, "a/_s3mq/lease".into(), "me", SECOND).await?;
                lease.end().await.map(|()| lease.generation())
            };
            assert_eq!(held.await.ok(), (!ignores_bare).then_some(generation));
        }
        assert_eq!(bucket.lock().objects.len(), 1);
    }
}
