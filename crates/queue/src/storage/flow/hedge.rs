//! Hedged requests: a request that takes much longer than recent ones is sent once more, and the
//! first answer counts. This cuts the tail of S3's response times, and overtakes a GET that MinIO
//! has put to sleep on a locked key.
//!
//! Hedges have a budget, and none is sent while the store fails or throttles, or while our own
//! traffic may be the cause. They are counted separately, as `HedgedGet` and `HedgedPut`.

use std::collections::VecDeque;
use std::time::Duration;

use futures::future::{BoxFuture, OptionFuture, join};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use super::own_traffic::{OwnTraffic, RunningTransfer};
use crate::storage::Store;

/// The largest body of each size class. Latency percentiles are kept for each class. Larger bodies
/// aren't hedged, since they are limited by bandwidth, for which a second transfer would only
/// compete.
const SIZE_CLASSES: [u64; 3] = [64 << 10, 256 << 10, 1 << 20];
/// How many recent response times are kept.
const WINDOW: usize = 64;
/// After how many requests the percentiles are calculated again.
const UPDATE_EVERY: usize = 8;
/// The most hedges that the budget allows in a row.
const BURST: f64 = 10.0;
/// No hedge is sent for this long after an attempt failed or was throttled.
const PAUSE_AFTER_A_FAILURE: Duration = Duration::from_secs(10);
/// How long a GET may keep running after another copy of it was answered. Cancelling the GET would
/// close its connection.
const LOSER_GRACE: Duration = Duration::from_millis(500);

tokio::task_local! {
    static HEDGE: ();
}

/// Whether the current attempt is a hedge.
pub(in crate::storage) fn is_hedge() -> bool {
    HEDGE.try_with(|()| ()).is_ok()
}

/// The kind of request that is hedged. A PUT costs as much as twelve GETs on S3, so only very slow
/// PUTs are hedged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hedge {
    Get,
    /// A GET that prefetches a backlog. Many are in flight, so only a very slow one delays
    /// messages.
    BacklogGet,
    Put,
}

impl Hedge {
    /// The most hedges per request, on average.
    fn budget(self) -> f64 {
        match self {
            Self::Get => 0.1,
            Self::BacklogGet | Self::Put => 0.02,
        }
    }

    /// The most hedges of one request. A GET gets two, since its first hedge may meet the same lock
    /// as the GET did.
    fn max_hedges(self) -> u32 {
        match self {
            Self::Get => 2,
            Self::BacklogGet | Self::Put => 1,
        }
    }

    /// How long a request runs before it is hedged. Below the fixed minimum, a delay is more likely
    /// caused by this host's scheduler than by the store.
    fn delay(self, Percentiles { p50, p90 }: Percentiles) -> Duration {
        match self {
            // If more than a tenth of the GETs sleep on a lock, p90 is the time of a sleeping GET,
            // so it needs a cap.
            Self::Get => p90.clamp(p50 * 3, p50 * 5).max(Duration::from_millis(5)),
            Self::BacklogGet => (p90 * 3).max(Duration::from_millis(100)),
            Self::Put => (p90 * 2).max(Duration::from_millis(100)),
        }
    }
}

/// Distinguishes the original request from a hedge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestCopy {
    Original,
    Hedge,
}

impl RequestCopy {
    pub(crate) fn is_hedge(self) -> bool {
        self == Self::Hedge
    }
}

/// The first answer to a hedged request.
pub(crate) struct Hedged<T> {
    pub answer: T,
    /// The copy that got this answer.
    pub winner: RequestCopy,
}

/// The hedging state that all requests to one store share.
#[derive(Debug, Default)]
pub(in crate::storage) struct Hedging {
    /// Recent response times, by [`Hedge`] and size class.
    recent: [[Mutex<Recent>; SIZE_CLASSES.len()]; 3],
    failed_at: Mutex<Option<Instant>>,
    uploads: OwnTraffic,
    downloads: OwnTraffic,
    /// Tracks the PUTs that are still running after another copy was answered. Each holds a
    /// receiver of this channel.
    losing_puts: watch::Sender<()>,
}

impl Hedging {
    /// Notes that an attempt failed or was throttled.
    pub(in crate::storage) fn failed(&self) {
        *self.failed_at.lock() = Some(Instant::now());
    }

    fn is_paused(&self) -> bool {
        self.failed_at
            .lock()
            .is_some_and(|at| at.elapsed() < PAUSE_AFTER_A_FAILURE)
    }

    /// Lets the slower copies of a request continue in the background: PUTs until they end, and
    /// GETs for [`LOSER_GRACE`].
    fn finish_losers(&self, hedge: Hedge, losers: BoxFuture<'static, ()>) {
        if hedge == Hedge::Put {
            let running = self.losing_puts.subscribe();
            s3mq_seam::spawn(async move {
                losers.await;
                drop(running);
            });
        } else {
            s3mq_seam::spawn(async move {
                let _ = timeout(LOSER_GRACE, losers).await;
            });
        }
    }
}

/// The percentiles of recent response times.
#[derive(Clone, Copy, Debug)]
struct Percentiles {
    p50: Duration,
    p90: Duration,
}

/// The recent latencies and the hedge budget for requests of one kind and size class.
#[derive(Debug, Default)]
struct Recent {
    times: VecDeque<Duration>,
    count: usize,
    /// `None` until enough latencies were recorded.
    percentiles: Option<Percentiles>,
    /// How much of the budget is used. Each hedge adds 1, and each request takes off
    /// [`Hedge::budget`].
    debt: f64,
}

impl Recent {
    fn note(&mut self, hedge: Hedge, took: Duration) {
        self.debt = (self.debt - hedge.budget()).max(0.0);
        self.times.truncate(WINDOW - 1);
        self.times.push_front(took);
        self.count += 1;
        if self.count.is_multiple_of(UPDATE_EVERY) {
            let mut sorted = Vec::from(self.times.clone());
            sorted.sort_unstable();
            let last = sorted.len() - 1;
            self.percentiles = Some(Percentiles {
                p50: sorted[last / 2],
                p90: sorted[last * 9 / 10],
            });
        }
    }

    /// Takes one hedge from the budget. Returns false if the budget is used up.
    fn spend(&mut self) -> bool {
        let is_affordable = self.debt + 1.0 <= BURST;
        if is_affordable {
            self.debt += 1.0;
        }
        is_affordable
    }
}

fn end_transfer(transfer: Option<RunningTransfer<'_>>, has_carried_bytes: bool) {
    if has_carried_bytes && let Some(transfer) = transfer {
        transfer.complete();
    }
}

fn log_hedge(kind: Hedge, bytes: u64, sent: Instant) {
    tracing::debug!(?kind, bytes, waited = ?sent.elapsed(), "hedging a slow request");
}

impl Store {
    /// Runs a request with a body of about `bytes`, and hedges it if it is slow. `send` makes each
    /// copy of the request. Returns the first answer; the error of a hedge is ignored.
    pub(crate) fn hedged<T: Send + 'static, E: Send + 'static, F>(
        &self,
        hedge: Hedge,
        bytes: u64,
        send: impl Fn(RequestCopy) -> F,
    ) -> impl Future<Output = Result<Hedged<T>, E>>
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
    {
        self.hedged_transfer(hedge, bytes, send, |_| true)
    }

    /// Like [`Self::hedged`], but the file may be missing. `is_found` says whether an
    /// answer has carried the bytes.
    pub(crate) async fn hedged_transfer<T: Send + 'static, E: Send + 'static, F>(
        &self,
        hedge: Hedge,
        bytes: u64,
        send: impl Fn(RequestCopy) -> F,
        is_found: fn(&T) -> bool,
    ) -> Result<Hedged<T>, E>
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
    {
        let hedging = &self.state.hedging;
        let sent = Instant::now();
        let transfer = self.begin_transfer(hedge, bytes);
        // Trait objects keep `FuturesUnordered` and the spawned task from being compiled again for
        // each caller.
        let mut first = send(RequestCopy::Original).boxed();
        let Some(class) = SIZE_CLASSES.iter().position(|most| bytes <= *most) else {
            let answer = first.await?;
            end_transfer(transfer, is_found(&answer));
            return Ok(Hedged {
                answer,
                winner: RequestCopy::Original,
            });
        };
        let recent = &hedging.recent[hedge as usize][class];
        let percentiles = recent.lock().percentiles;
        let delay = match percentiles {
            Some(percentiles) if self.hedges => Some(hedge.delay(percentiles)),
            _ => None,
        };

        let mut hedges = FuturesUnordered::new();
        let mut turn = 0;
        let mut postponed = Duration::ZERO;
        let (answer, winner) = loop {
            // The first hedge is due after the delay, and the second after three times the delay.
            let due = match delay {
                Some(delay) if turn < hedge.max_hedges() => {
                    Some(sent + postponed + delay * 3_u32.pow(turn))
                }
                _ => None,
            };
            tokio::select! {
                biased;
                answer = &mut first => break (answer, RequestCopy::Original),
                Some(answer) = hedges.next() => if Result::is_ok(&answer) {
                    break (answer, RequestCopy::Hedge);
                },
                () = sleep_until(due.unwrap_or(sent)), if due.is_some() => {
                    if transfer.as_ref().is_some_and(RunningTransfer::may_lack_bandwidth) {
                        postponed += sent.elapsed() / 4;
                        continue;
                    }
                    turn += 1;
                    if !hedging.is_paused() && recent.lock().spend() {
                        log_hedge(hedge, bytes, sent);
                        hedges.push(HEDGE.scope((), send(RequestCopy::Hedge).boxed()));
                    }
                }
            }
        };
        recent.lock().note(hedge, sent.elapsed());
        end_transfer(transfer, answer.as_ref().is_ok_and(is_found));

        let first_has_lost = winner.is_hedge();
        if first_has_lost || !hedges.is_empty() {
            let losing_first = OptionFuture::from(first_has_lost.then_some(first));
            let losers = join(losing_first, hedges.count()).map(drop);
            hedging.finish_losers(hedge, losers.boxed());
        }
        Ok(Hedged {
            answer: answer?,
            winner,
        })
    }

    /// Counts a transfer as our own traffic while the result is held. [`Self::hedged`] calls this.
    pub(crate) fn begin_transfer(&self, kind: Hedge, bytes: u64) -> Option<RunningTransfer<'_>> {
        match kind {
            Hedge::Put => self.state.hedging.uploads.begin(bytes),
            Hedge::Get | Hedge::BacklogGet => self.state.hedging.downloads.begin(bytes),
        }
    }

    /// Waits for the slower copies of hedged PUTs, so that no object appears after the caller has
    /// ended.
    pub(crate) async fn hedged_puts_ended(&self) {
        self.state.hedging.losing_puts.closed().await;
    }

    /// The median latency of recent small GETs; `None` until enough were recorded.
    pub(crate) fn usual_get(&self) -> Option<Duration> {
        let small_gets = &self.state.hedging.recent[Hedge::Get as usize][0];
        let percentiles = small_gets.lock().percentiles?;
        Some(percentiles.p50)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::{Config, Purpose};

    #[test]
    fn a_listing_within_a_hedge_counts_as_a_listing() {
        HEDGE.sync_scope((), || {
            let listing = Purpose::of("GET", "/bucket", Some("list-type=2&prefix=q"), Some(200));
            assert_eq!(listing, Purpose::List);
            let read = Purpose::of("GET", "/bucket/q/a.parquet", None, Some(200));
            assert_eq!(read, Purpose::HedgedGet);
        });
    }

    /// A request whose hedges take 10 ms. Returns whether one of them won.
    async fn request(store: &Store, hedge: Hedge, bytes: u64, takes_ms: u64) -> bool {
        let send = |copy: RequestCopy| async move {
            let ms = if copy.is_hedge() { 10 } else { takes_ms };
            tokio::time::sleep(Duration::from_millis(ms)).await;
            Ok::<_, ()>(super::is_hedge())
        };
        let Hedged {
            answer: is_counted_as_one,
            winner,
        } = store.hedged(hedge, bytes, send).await.unwrap();
        assert_eq!(is_counted_as_one, winner.is_hedge());
        winner.is_hedge()
    }

    async fn warmed_up(hedge: Hedge, bytes: u64) -> Store {
        let config = Config::of_server("http://127.0.0.1:1", "s3mq", "key", "secret").unwrap();
        let store = Store::connect(config).await.unwrap();
        for _ in 0..WINDOW {
            assert!(!request(&store, hedge, bytes, 10).await);
        }
        store
    }

    #[tokio::test(start_paused = true)]
    async fn slow_requests_are_hedged_within_the_budget() {
        let store = warmed_up(Hedge::Get, 1).await;
        let mut won = 0;
        for i in 0..1_000 {
            let takes_ms = if i % 3 == 0 { 900 } else { 10 };
            won += u32::from(request(&store, Hedge::Get, 1, takes_ms).await);
        }
        assert!((100..=110).contains(&won), "{won}");
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_hedged_after_a_failure_if_switched_off_or_if_large() {
        let store = warmed_up(Hedge::Get, 1).await;
        store.state.hedging.failed();
        assert!(!request(&store, Hedge::Get, 1, 900).await);
        tokio::time::sleep(PAUSE_AFTER_A_FAILURE).await;
        assert!(request(&store, Hedge::Get, 1, 900).await);
        assert!(!request(&store.with_hedging(false), Hedge::Get, 1, 900).await);
        assert!(
            !request(
                &warmed_up(Hedge::Get, 8 << 20).await,
                Hedge::Get,
                8 << 20,
                900
            )
            .await
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_file_is_hedged_unless_our_own_traffic_explains_its_time() {
        for kind in [Hedge::Get, Hedge::Put] {
            let store = warmed_up(kind, 100_000).await;
            let file = |takes_ms| request(&store, kind, 100_000, takes_ms);
            assert!(file(900).await);

            file(10).await;
            let sharing_the_network = futures::future::join_all([300; 30].map(file)).await;
            assert_eq!(sharing_the_network, [false; 30]);

            file(10).await;
            assert_eq!(tokio::join!(file(900), file(900)), (true, true));

            let quick_ones = async {
                for _ in 0..90 {
                    file(10).await;
                }
            };
            let (was_hedged, ()) = tokio::join!(file(900), quick_ones);
            assert!(was_hedged);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_put_that_lost_is_waited_for() {
        let store = warmed_up(Hedge::Put, 1).await;
        let sent = Instant::now();
        assert!(request(&store, Hedge::Put, 1, 20_000).await);
        assert_eq!(sent.elapsed().as_secs(), 0);
        store.hedged_puts_ended().await;
        assert_eq!(sent.elapsed().as_secs(), 20);
    }
}
