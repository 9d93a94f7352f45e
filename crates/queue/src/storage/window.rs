//! How many bytes of data files a producer or a consumer has in flight. One connection to S3
//! carries under 100 MB/s, so a heavy topic needs many transfers at once. But once the network is
//! saturated, more transfers only take memory.
//!
//! A window is resized after each *round*, in which about as many bytes as its size have passed
//! through it. It doubles if much of it was in transfer, and the program waited for the transfers.
//! It halves if little was in transfer, or if the last doubling has only made each transfer slower.
//! Until a doubling has been in vain, a window doubles several times at once, because each round
//! takes a quarter of a second on S3.
//!
//! A window judges by the times of transfers alone. `produce` and `consume` enforce its size. They
//! also encode or decode only a few files at a time, so that the other files are in memory once.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::Store;
use super::connection::ConnectionState;
use super::flow::bandwidth::Direction;

/// By how much all windows of a process may widen together. Their first sizes come on top, and so
/// do the files that a narrowed window still holds.
const MAX_EXTRA_BYTES: u64 = 160 << 20;
/// The same limit after [`allow_wide_windows`].
const MAX_WIDE_EXTRA_BYTES: u64 = 352 << 20;
/// Even the widest window leaves room beside it for files of this size.
const USUAL_FILE_BYTES: usize = 8 << 20;
/// A window gives way to larger files up to this size, which is that of the command's largest
/// message.
const LARGEST_FILE_BYTES: usize = 32 << 20;
/// About this many files are in memory beside the window: in the program's buffers, in batches that
/// wait, and in the codec.
const FILES_BESIDE: usize = 8;
/// The widenings together take at most the process's memory limit divided by this number.
const PARTS_OF_THE_MEMORY: u64 = 8;
/// A window may be too narrow if more than this share of it is in transfer, on average.
/// Even in a full window, about half of the files wait for an earlier file or for their commit.
const BUSY: f64 = 0.3;
/// A window is too wide if less than this share of it is in transfer, on average.
const IDLE: f64 = 0.08;
/// A program that waits for less than this share of a round gains nothing from a wider window.
const MIN_WAIT: f64 = 0.1;
/// A doubling is kept if it raises the throughput by this share. A smaller widening has to gain
/// proportionally less.
const MIN_GAIN: f64 = 0.1;
/// For how many rounds a window isn't widened after a widening that gained too little.
const RESTING_ROUNDS: u32 = 4;
/// A round ends after this time too, so that a topic that has become light gives its memory back.
const MAX_ROUND: Duration = Duration::from_secs(5);
/// A transfer that takes this long shows that the network is saturated, unless a transfer that runs
/// alone is just as slow.
pub(crate) const SLOW_TRANSFER: Duration = Duration::from_secs(10);
/// A shorter transfer is still far from slow if a doubling makes it take twice as long.
const QUICK_TRANSFER: Duration = Duration::from_millis(2_500);

/// The bytes by which the windows of this process may still widen, with a permit for each byte.
static BUDGET: OnceLock<Arc<Semaphore>> = OnceLock::new();

/// Raises the budget of this process's windows; call it before a queue is opened.
///
/// The process then stays within 512 MiB only if it has a single producer or consumer, and a single
/// malloc arena. A library can't know either, so it keeps the smaller budget.
pub fn allow_wide_windows() {
    BUDGET.get_or_init(|| budget_within(MAX_WIDE_EXTRA_BYTES, s3mq_limits::memory_bytes()));
}

fn budget() -> Arc<Semaphore> {
    // Simulated processes share their statics, but must not share a budget.
    if s3mq_seam::is_simulated() {
        return budget_within(MAX_WIDE_EXTRA_BYTES, None);
    }
    BUDGET
        .get_or_init(|| budget_within(MAX_EXTRA_BYTES, s3mq_limits::memory_bytes()))
        .clone()
}

fn budget_within(max_bytes: u64, memory_bytes: Option<u64>) -> Arc<Semaphore> {
    let share = memory_bytes.unwrap_or(u64::MAX) / PARTS_OF_THE_MEMORY;
    Arc::new(Semaphore::new(share.min(max_bytes) as usize))
}

/// What the owner of a window keeps in memory beside a file, while it encodes or decodes that file.
#[derive(Clone, Copy, Debug)]
pub(crate) enum KeptBeside {
    /// The file is uploaded from the buffer of its batch.
    Nothing,
    /// The messages may be copied to or from the file.
    Messages,
    /// The file is decompressed, and the messages may be copied from the result.
    DecompressedFile,
}

impl KeptBeside {
    /// The widest window that keeps its owner within 512 MiB, if the files have the usual size.
    fn max_window_bytes(self) -> usize {
        match self {
            Self::Nothing => 384 << 20,
            Self::Messages => 320 << 20,
            Self::DecompressedFile => 256 << 20,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Window {
    connection: Arc<ConnectionState>,
    direction: Direction,
    min_bytes: usize,
    /// What the owner keeps beside the latest file.
    kept_beside: KeptBeside,
    /// The size of the largest file of the current round.
    largest_file_bytes: usize,
    /// The same for the round before. It counts too, since the current round may have just begun.
    earlier_largest_file_bytes: usize,
    /// A permit for each byte that widenings may take; `None` if the user has set the size.
    budget: Option<Arc<Semaphore>>,
    /// How many times the owner keeps each byte of the window in memory.
    copies: usize,
    widenings: Vec<Widening>,
    /// When a widening was last undone because it gained too little.
    saturated_at: Option<Instant>,
    /// Whether the current round is the first after a leap. Its transfers open connections, touch
    /// new memory and all begin at once, so they are slow even if the network has room.
    is_warming_up: bool,
    round: Option<Round>,
    /// How many rounds have to end before the window may widen again.
    resting_rounds: u32,
    /// How long the latest transfer took.
    last_transfer: Duration,
}

#[derive(Debug)]
struct Widening {
    bytes: usize,
    _memory: OwnedSemaphorePermit,
    /// The widening gains too little if the window's [`capacity`](Window::capacity) is below this.
    min_capacity: f64,
}

/// Sums over the transfers of a round.
#[derive(Debug)]
struct Round {
    began: Instant,
    transfers: u32,
    bytes: usize,
    took: Duration,
    /// The sum of each transfer's bytes times its seconds.
    byte_seconds: f64,
    waited: Duration,
}

impl Round {
    fn since(began: Instant) -> Self {
        Self {
            began,
            transfers: 0,
            bytes: 0,
            took: Duration::ZERO,
            byte_seconds: 0.0,
            waited: Duration::ZERO,
        }
    }
}

impl Store {
    /// A window that keeps the size `bytes`, unless [`Window::allow_widening`] is called.
    pub(crate) fn window(&self, direction: Direction, bytes: usize) -> Window {
        Window::new(self.state.clone(), direction, bytes)
    }
}

impl Window {
    fn new(connection: Arc<ConnectionState>, direction: Direction, min_bytes: usize) -> Self {
        Self {
            connection,
            direction,
            min_bytes,
            kept_beside: KeptBeside::Messages,
            largest_file_bytes: 0,
            earlier_largest_file_bytes: 0,
            budget: None,
            copies: 1,
            widenings: Vec::new(),
            saturated_at: None,
            is_warming_up: false,
            round: None,
            resting_rounds: 0,
            last_transfer: Duration::ZERO,
        }
    }

    /// Lets the window grow beyond its first size, within the budget of the process.
    pub(crate) fn allow_widening(&mut self) {
        self.budget = Some(budget());
    }

    /// Notes the owner's latest file, which has `file_bytes` of messages, and narrows the window if
    /// such files need more memory beside it.
    pub(crate) fn make_room_for(&mut self, file_bytes: usize, kept_beside: KeptBeside) {
        self.kept_beside = kept_beside;
        self.largest_file_bytes = self.largest_file_bytes.max(file_bytes);

        let old_bytes = self.bytes();
        while self.is_widened() && self.bytes() > self.max_bytes() {
            self.widenings.pop();
        }
        self.log_change(old_bytes);
    }

    /// The size up to which the window widens.
    fn max_bytes(&self) -> usize {
        let file_bytes = self
            .largest_file_bytes
            .max(self.earlier_largest_file_bytes)
            .clamp(USUAL_FILE_BYTES, LARGEST_FILE_BYTES);
        // Whole MiB count, so that the window doesn't narrow for each file that is a little larger.
        let excess_mib = (file_bytes - USUAL_FILE_BYTES) >> 20;
        let extra_bytes_beside = FILES_BESIDE * (excess_mib << 20);
        (self.kept_beside.max_window_bytes() - extra_bytes_beside) / self.copies
    }

    /// Notes that the owner keeps a second copy of each file, so the window widens half as far.
    pub(crate) fn count_twice(&mut self) {
        self.copies = 2;
    }

    pub(crate) fn bytes(&self) -> usize {
        let extra_bytes: usize = self.widenings.iter().map(|widening| widening.bytes).sum();
        self.min_bytes + extra_bytes
    }

    pub(crate) fn is_widened(&self) -> bool {
        !self.widenings.is_empty()
    }

    /// Whether each transfer is slow by itself, so that more of them at once carry more.
    pub(crate) fn has_slow_connections(&self) -> bool {
        let bandwidth = &self.connection.bandwidth;
        bandwidth.connection_speed(self.direction).is_some()
    }

    /// The bytes a second of all uploads together; `None` unless they ran long enough to tell.
    pub(crate) fn upload_throughput(&self) -> Option<f64> {
        self.connection.bandwidth.upload_throughput()
    }

    /// Waits until no round has ended for a long time, and then undoes all widenings. Never
    /// completes if the window isn't widened. Cancel safe.
    pub(crate) async fn narrow_when_idle(&mut self) {
        let round = match &self.round {
            Some(round) if self.is_widened() => round,
            _ => return std::future::pending().await,
        };
        // On slow connections, no round can end sooner than a transfer does.
        let longest_round = MAX_ROUND.max(self.last_transfer);
        tokio::time::sleep_until(round.began + 2 * longest_round).await;
        let old_bytes = self.bytes();
        self.widenings = Vec::new();
        self.round = None;
        self.log_change(old_bytes);
    }

    fn log_change(&self, old_bytes: usize) {
        let bytes = self.bytes();
        if bytes != old_bytes {
            tracing::debug!(direction = ?self.direction, old_bytes, bytes, "resized a window");
        }
    }

    /// Notes how long a file's transfer `took`, and how long the program `waited` for it. A
    /// consumer calls this when it delivers the file, so that a slow handler makes the round long
    /// and the window idle.
    pub(crate) fn passed(&mut self, bytes: usize, took: Duration, waited: Duration) {
        let now = Instant::now();
        self.last_transfer = took;
        let began = now.checked_sub(took).unwrap_or(now);
        // A transfer that began while the window was too wide says nothing about its present size.
        if self.saturated_at.is_some_and(|at| began < at) {
            self.round = Some(Round::since(now));
            return;
        }

        let mut round = self.round.take().unwrap_or_else(|| Round::since(began));
        round.transfers += 1;
        round.bytes += bytes;
        round.took += took;
        round.waited += waited;
        round.byte_seconds += bytes as f64 * took.as_secs_f64();

        // A round doesn't wait for a file that didn't fit, since that file began a round later.
        let is_over = round.bytes + bytes > self.bytes() || now - round.began > MAX_ROUND;
        if is_over && round.transfers > 1 {
            let old_bytes = self.bytes();
            self.adjust(&round);
            self.log_change(old_bytes);
            self.earlier_largest_file_bytes = std::mem::take(&mut self.largest_file_bytes);
            round = Round::since(now);
        }
        self.round = Some(round);
    }

    /// Narrows or widens the window after a round.
    fn adjust(&mut self, round: &Round) {
        let mean_transfer = round.took / round.transfers;
        let length = round.began.elapsed();
        // This many bytes were in transfer at a time, on average.
        let in_transfer = round.byte_seconds / length.max(mean_transfer).as_secs_f64();
        let speed = round.bytes as f64 / round.took.as_secs_f64();
        self.resting_rounds = self.resting_rounds.saturating_sub(1);

        let was_warming_up = std::mem::take(&mut self.is_warming_up);
        if !was_warming_up {
            self.undo_vain_widenings(speed);
        }
        while self.is_widened() && in_transfer < IDLE * self.bytes() as f64 {
            self.widenings.pop();
        }

        let is_narrow = in_transfer > BUSY * self.bytes() as f64
            && round.waited > length.mul_f64(MIN_WAIT)
            && self.resting_rounds == 0
            && self.may_risk_slower_transfers(mean_transfer);
        if !is_narrow {
            return;
        }
        let has_widened = self.widen(speed);
        if !has_widened {
            self.connection.bandwidth.held_back(self.direction, length);
        } else if self.saturated_at.is_none() {
            self.leap(speed, mean_transfer);
        }
    }

    /// Whether the window may double, although each transfer might then take twice as long.
    fn may_risk_slower_transfers(&self, mean_transfer: Duration) -> bool {
        if mean_transfer < QUICK_TRANSFER || self.has_slow_connections() {
            return true;
        }
        // Only another number of transfers shows whether the connections or the network are slow.
        // So one doubling is tried, unless the transfers are slow enough to risk a timeout.
        let is_first_try = !self.is_widened() && self.saturated_at.is_none();
        is_first_try && mean_transfer <= SLOW_TRANSFER
    }

    /// Undoes the first widening that has only made each transfer slower, and all later widenings.
    fn undo_vain_widenings(&mut self, speed: f64) {
        let capacity = self.capacity(speed);
        let is_vain = |widening: &Widening| capacity < widening.min_capacity;
        if let Some(first) = self.widenings.iter().position(is_vain) {
            self.widenings.truncate(first);
            self.resting_rounds = RESTING_ROUNDS;
            self.saturated_at = Some(Instant::now());
        }
    }

    /// Goes on doubling a window that has just doubled, as long as its transfers would stay quick
    /// even on a saturated network. There, each doubling makes a transfer take twice as long.
    fn leap(&mut self, speed: f64, mean_transfer: Duration) {
        let mut longest_transfer = 2 * mean_transfer;
        while longest_transfer < QUICK_TRANSFER {
            let has_widened = self.widen(speed);
            if !has_widened {
                return;
            }
            self.is_warming_up = true;
            longest_transfer *= 2;
        }
    }

    /// A number that is proportional to the throughput of the full window, if each transfer carries
    /// `speed` bytes a second.
    fn capacity(&self, speed: f64) -> f64 {
        speed * self.bytes() as f64
    }

    /// Doubles the window as far as the limits allow, and returns whether they left any room.
    /// `speed` is the bytes a second of a single transfer before the widening.
    fn widen(&mut self, speed: f64) -> bool {
        let Some(budget) = self.budget.clone() else {
            return false;
        };
        let extra_bytes = self
            .bytes()
            .min(budget.available_permits() / self.copies)
            .min(self.max_bytes().saturating_sub(self.bytes()));
        if extra_bytes == 0 {
            return false;
        }
        let growth = extra_bytes as f64 / self.bytes() as f64;
        let min_capacity = self.capacity(speed) * (1.0 + MIN_GAIN * growth);
        if let Ok(memory) = budget.try_acquire_many_owned((extra_bytes * self.copies) as u32) {
            self.widenings.push(Widening {
                bytes: extra_bytes,
                _memory: memory,
                min_capacity,
            });
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;
    const FILE: usize = 8 * MIB;
    const ANY: f64 = f64::INFINITY;

    fn window(budget: Option<Arc<Semaphore>>) -> Window {
        Window {
            budget,
            ..Window::new(Arc::default(), Direction::Down, 4 * FILE)
        }
    }

    /// Passes files through connections of 80 MB/s. Together they carry at most `line` bytes a
    /// second, and the program wants `demand`. Returns the smallest and the largest size of the
    /// window in MiB, once it has settled.
    async fn settle(window: &mut Window, line: f64, demand: f64) -> [usize; 2] {
        let mut sizes = Vec::new();
        for _ in 0..400 {
            let at_once = (window.bytes() / FILE) as f64;
            let speed = (line / at_once).min(80e6);
            let throughput = speed * at_once;
            let interval = FILE as f64 / throughput.min(demand);
            tokio::time::sleep(Duration::from_secs_f64(interval)).await;
            let waited = (FILE as f64 / throughput - FILE as f64 / demand).max(0.0);
            window.passed(
                FILE,
                Duration::from_secs_f64(FILE as f64 / speed),
                Duration::from_secs_f64(waited),
            );
            sizes.push(window.bytes() / MIB);
        }
        sizes[200..].sort_unstable();
        [sizes[200], sizes[399]]
    }

    #[s3mq_testkit::test]
    async fn a_window_follows_the_line_and_the_demand() {
        let mut window = window(Some(budget()));
        for (line, demand, sizes) in [
            (ANY, 20e6, [32, 32]),
            (ANY, 150e6, [32, 32]),
            (ANY, ANY, [320, 320]),
            (640e6, ANY, [64, 128]),
            (2.5e6, ANY, [32, 32]),
            (ANY, ANY, [320, 320]),
            (ANY, 20e6, [32, 32]),
        ] {
            assert_eq!(
                settle(&mut window, line, demand).await,
                sizes,
                "line {line}, demand {demand}"
            );
        }
    }

    /// Passes a window's worth of files, which began together and take `millis`. Returns the size
    /// of the window in MiB afterwards.
    async fn after_a_round(window: &mut Window, millis: u64) -> usize {
        let took = Duration::from_millis(millis);
        tokio::time::sleep(took).await;
        for _ in 0..window.bytes() / FILE {
            // A batch is closed before the message that would overfill it.
            window.passed(FILE - 1_000, took, took);
        }
        window.bytes() / MIB
    }

    #[s3mq_testkit::test]
    async fn the_first_round_widens_as_far_as_is_safe_on_a_saturated_line() {
        for (millis, size) in [
            (250, 320),
            (1_000, 128),
            (2_000, 64),
            (3_000, 64),
            (11_000, 32),
        ] {
            let mut window = window(Some(budget()));
            assert_eq!(
                after_a_round(&mut window, millis).await,
                size,
                "{millis} ms"
            );
        }
    }

    #[s3mq_testkit::test]
    async fn slow_transfers_on_a_saturated_line_get_a_single_try() {
        let mut window = window(Some(budget()));
        assert_eq!(settle(&mut window, 8e6, ANY).await, [32, 32]);
        assert!(window.saturated_at.is_some());
    }

    #[s3mq_testkit::test]
    async fn a_leap_in_vain_is_undone_whole_and_not_repeated() {
        let mut window = window(Some(budget()));
        let mut sizes = Vec::new();
        for _ in 0..8 {
            let millis = 60 * (window.bytes() / FILE) as u64;
            sizes.push(after_a_round(&mut window, millis).await);
        }
        assert_eq!(sizes, [320, 320, 32, 32, 32, 32, 64, 32]);
    }

    #[s3mq_testkit::test]
    async fn uploads_in_place_get_the_memory_that_encoding_would_take() {
        let mut window = window(Some(budget()));
        window.make_room_for(FILE, KeptBeside::Nothing);
        assert_eq!(settle(&mut window, ANY, ANY).await, [384, 384]);

        window.make_room_for(FILE, KeptBeside::Messages);
        assert_eq!(settle(&mut window, ANY, ANY).await, [320, 320]);
    }

    #[s3mq_testkit::test]
    async fn a_window_gives_way_to_large_files_while_they_come() {
        let mut window = window(Some(budget()));
        settle(&mut window, ANY, ANY).await;

        for round in 0..5 {
            window.make_room_for(32 * MIB, KeptBeside::Messages);
            assert_eq!(after_a_round(&mut window, 100).await, 128, "round {round}");
        }

        assert_eq!(settle(&mut window, ANY, ANY).await, [320, 320]);
    }

    #[s3mq_testkit::test]
    async fn one_large_file_does_not_keep_a_window_narrow() {
        let mut window = window(Some(budget()));

        window.make_room_for(32 * MIB, KeptBeside::DecompressedFile);

        assert_eq!(settle(&mut window, ANY, ANY).await, [256, 256]);
    }

    #[s3mq_testkit::test]
    async fn a_window_leaves_room_for_decompressed_files() {
        let mut window = window(Some(budget()));
        window.make_room_for(FILE, KeptBeside::DecompressedFile);
        assert_eq!(settle(&mut window, ANY, ANY).await, [256, 256]);
    }

    #[s3mq_testkit::test]
    async fn files_that_are_kept_twice_get_half_the_window() {
        let mut window = window(Some(budget()));
        window.count_twice();
        assert_eq!(settle(&mut window, ANY, ANY).await, [160, 160]);
    }

    #[test]
    fn a_program_that_uses_the_library_keeps_the_smaller_budget() {
        assert!(budget().available_permits() <= 160 * MIB);
    }

    #[s3mq_testkit::test]
    async fn windows_share_a_part_of_the_memory() {
        let budget = budget_within(MAX_EXTRA_BYTES, Some(512 << 20));
        let mut first = window(Some(budget.clone()));
        let mut second = window(Some(budget));

        assert_eq!(settle(&mut first, ANY, ANY).await, [96, 96]);
        assert_eq!(settle(&mut second, ANY, ANY).await, [32, 32]);

        first.narrow_when_idle().await;
        assert_eq!(settle(&mut second, ANY, ANY).await, [96, 96]);
    }

    #[s3mq_testkit::test]
    async fn a_given_size_stays_and_is_reported_as_the_limit() {
        let mut window = window(None);
        for (demand, seconds) in [(20e6, 0), (ANY, 10)] {
            assert_eq!(settle(&mut window, ANY, demand).await, [32, 32]);
            let [_uploads, downloads] = window.connection.bandwidth.totals();
            assert_eq!(downloads.held_back.as_secs(), seconds, "demand {demand}");
        }
    }

    #[s3mq_testkit::test]
    async fn no_window_widens_beyond_the_limit() {
        let mut window = Window::new(Arc::default(), Direction::Down, 64 * MIB);
        window.allow_widening();
        assert_eq!(settle(&mut window, ANY, ANY).await, [320, 320]);
    }
}
