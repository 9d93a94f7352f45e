//! Passes the pacer's batches to the sender, and reports the producer's events meanwhile.

use tokio::sync::mpsc::{self, UnboundedReceiver};
use tokio::time::Interval;

use crate::base::measure::Latencies;
use crate::results::events::{Averaged, Event, SentInterval, progress_ticks};
use crate::transport::{Acknowledged, Batch, Sender, Traffic};

/// Reports a producer's events, and collects the durations of its commits.
pub(super) struct Reporter<Report> {
    report: Report,
    pub(super) commit_times: Latencies,
    /// The durations of the commits in the current interval of the timeline.
    interval_commit_times: Latencies,
    interval_put_times: Latencies,
}

impl<Report: FnMut(Event)> Reporter<Report> {
    pub(super) fn new(report: Report) -> Self {
        Self {
            report,
            commit_times: Latencies::default(),
            interval_commit_times: Latencies::default(),
            interval_put_times: Latencies::default(),
        }
    }

    pub(super) fn report(&mut self, event: Event) {
        (self.report)(event);
    }

    /// Moves the request rates and the transfer statistics out of `traffic`, and reports each as an
    /// event.
    pub(super) fn report_traffic(&mut self, traffic: &mut Traffic) {
        if let Some(loads) = traffic.loads.take() {
            self.report(Event::Loads(loads));
        }
        if let Some(transfers) = traffic.transfers.take() {
            self.report(Event::Transfers(transfers));
        }
    }

    /// Sends the pacer's batches until the pacer finishes, and then ends the stream. Meanwhile,
    /// reports each completed interval of the timeline that arrives on `ended`.
    pub(super) async fn send_all<S: Sender>(
        &mut self,
        sender: &mut S,
        mut batches: mpsc::Receiver<Batch>,
        ended: &mut UnboundedReceiver<Averaged<SentInterval>>,
    ) -> Result<(), S::Error> {
        let mut messages = 0;
        let mut tick = progress_ticks();
        loop {
            // The batches come last, because they are always ready if the producer is behind.
            tokio::select! {
                biased;
                Some(interval) = ended.recv() => self.end_interval(sender.acknowledged(), interval),
                _ = tick.tick() => {
                    self.record(sender.acknowledged());
                    self.report(Event::progress(messages, sender.health().unanswered()));
                }
                batch = batches.recv() => {
                    let Some(batch) = batch else { break };
                    messages += batch.len() as u64;
                    let progress = Event::progress(messages, sender.health().unanswered());
                    self.with_heartbeat(sender.send(batch), &mut tick, progress).await?;
                }
            }
        }

        while let Some(interval) = ended.recv().await {
            self.end_interval(sender.acknowledged(), interval);
        }
        let progress = Event::progress(messages, sender.health().unanswered());
        self.with_heartbeat(sender.finish(), &mut tick, progress)
            .await
    }

    /// Awaits `work`, and reports `progress` at each tick as a heartbeat. Otherwise a bench would
    /// mistake a producer that waits for a slow store for a frozen one.
    async fn with_heartbeat<T>(
        &mut self,
        work: impl Future<Output = T>,
        tick: &mut Interval,
        progress: Event,
    ) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                biased;
                done = &mut work => return done,
                _ = tick.tick() => self.report(progress.clone()),
            }
        }
    }

    /// Records the durations of acknowledged commits, and reports concurrent events such as
    /// checkpoints.
    pub(super) fn record(&mut self, acknowledged: Acknowledged) {
        self.commit_times.merge(&acknowledged.commit_times);
        self.interval_commit_times.merge(&acknowledged.commit_times);
        self.interval_put_times.merge(&acknowledged.put_times);
        for mark in acknowledged.marks {
            self.report(Event::Mark(mark));
        }
    }

    /// Reports an interval that the pacer has completed, together with the durations of its
    /// commits.
    pub(super) fn end_interval(
        &mut self,
        acknowledged: Acknowledged,
        mut sent: Averaged<SentInterval>,
    ) {
        self.record(acknowledged);
        sent.interval.commit_times = std::mem::take(&mut self.interval_commit_times);
        sent.interval.put_times = std::mem::take(&mut self.interval_put_times);
        self.report(Event::Sent(Box::new(sent)));
    }
}
