//! Resolves host names for new connections.
//!
//! A backlog opens hundreds of connections at once. They share one lookup, because each lookup
//! takes a thread, and name servers limit their rate. S3's host name has many addresses, so each
//! connection gets them in an order of its own.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, TryFutureExt};
use parking_lot::Mutex;
use rand::seq::SliceRandom;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::time::Instant;

/// How long a lookup is shared after it began. The time is short, since S3 answers with other
/// addresses every few seconds.
const SHARED_FOR: Duration = Duration::from_secs(1);

/// The answer of a lookup. Any waiting connection drives it, so a cancelled one holds up no other.
type Answer = Shared<BoxFuture<'static, Result<Vec<SocketAddr>, Arc<io::Error>>>>;

struct Lookup {
    began: Instant,
    answer: Answer,
}

impl Lookup {
    fn may_be_shared(&self) -> bool {
        let has_failed = matches!(self.answer.peek(), Some(Err(_)));
        self.began.elapsed() < SHARED_FOR && !has_failed
    }
}

/// The resolver of one HTTP client.
#[derive(Default)]
pub(super) struct Resolver {
    recent: Mutex<HashMap<String, Lookup>>,
}

impl Resolver {
    /// The addresses of `host` in random order. `lookup` runs only if there is no recent lookup.
    fn addresses(
        &self,
        host: &str,
        lookup: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    ) -> Resolving {
        let mut recent = self.recent.lock();
        recent.retain(|_, earlier| earlier.may_be_shared());
        let shared = recent.entry(host.to_owned()).or_insert_with(|| Lookup {
            began: Instant::now(),
            answer: lookup.map_err(Arc::new).boxed().shared(),
        });
        let answer = shared.answer.clone();
        Box::pin(async move {
            let mut addresses = answer
                .await
                .map_err(|error| io::Error::new(error.kind(), error))?;
            addresses.shuffle(&mut rand::rng());
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let host = name.as_str();
        self.addresses(host, look_up(host.to_owned()))
    }
}

async fn look_up(host: String) -> io::Result<Vec<SocketAddr>> {
    let addresses = tokio::net::lookup_host((host, 0)).await?;
    Ok(addresses.collect())
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use futures::future::try_join_all;
    use tokio::time::sleep;

    use super::*;

    /// Answers with four addresses, whose port shows which lookup has run.
    async fn lookup(port: u16) -> io::Result<Vec<SocketAddr>> {
        sleep(Duration::from_millis(10)).await;
        Ok((1..=4)
            .map(|last| ([127, 0, 0, last], port).into())
            .collect())
    }

    async fn port_of(resolving: Resolving) -> u16 {
        resolving.await.unwrap().next().unwrap().port()
    }

    #[s3mq_testkit::test]
    async fn a_burst_shares_one_lookup_for_a_second_and_uses_all_addresses() {
        let resolver = Resolver::default();
        let burst = (0..200).map(|port| resolver.addresses("a", lookup(port)));
        let answers = try_join_all(burst).await.unwrap();
        let used: HashSet<_> = answers
            .into_iter()
            .filter_map(|mut answer| answer.next())
            .collect();
        assert_eq!(used, lookup(0).await.unwrap().into_iter().collect());

        assert_eq!(port_of(resolver.addresses("b", lookup(1))).await, 1);
        assert_eq!(port_of(resolver.addresses("a", lookup(2))).await, 0);
        sleep(SHARED_FOR).await;
        assert_eq!(port_of(resolver.addresses("a", lookup(3))).await, 3);
    }

    #[s3mq_testkit::test]
    async fn a_failed_or_abandoned_lookup_holds_up_no_connection() {
        let resolver = Resolver::default();
        let failing = resolver.addresses("a", async { Err(io::Error::other("no such host")) });
        assert_eq!(failing.await.err().unwrap().to_string(), "no such host");

        let mut abandoned = resolver.addresses("a", lookup(1));
        assert!((&mut abandoned).now_or_never().is_none());
        assert_eq!(port_of(resolver.addresses("a", lookup(2))).await, 1);
    }
}
