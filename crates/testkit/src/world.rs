//! The state of one simulation, and its implementation of [`World`].

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use s3mq_seam::{BoxFuture, Process, Started, World};
use tokio::io::DuplexStream;
use tokio::runtime::Builder;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use crate::blocking;
use crate::network::{self, Network};
use crate::process::{self, Processes};
use crate::watchdog::Watchdog;

/// Simulated time starts in the year 2100. delta-rs's kernel reads the real clock, and could treat
/// simulated files as expired if they were dated in the past.
const WALL_START_US: i64 = 4_102_444_800_000_000;
const MONOTONIC_START_NS: u64 = 1_000_000_000_000;
/// A test's timeout, in simulated time. In a deadlock, the paused clock jumps straight to it and
/// the test fails.
const DEADLOCK: Duration = Duration::from_secs(365 * 86_400);

pub(crate) struct State {
    start: Instant,
    /// The cumulative time for which the simulated machine was suspended.
    suspended: Cell<Duration>,
    has_low_thresholds: Cell<bool>,
    random: RefCell<SmallRng>,
    pub(crate) network: Network,
    pub(crate) processes: Processes,
}

thread_local! {
    static STATE: RefCell<Option<Rc<State>>> = const { RefCell::new(None) };
}

pub(crate) fn state() -> Rc<State> {
    STATE
        .with_borrow(Clone::clone)
        .expect("call this within `s3mq_testkit::run`")
}

/// Simulates suspending the machine for `time`. The wall clock and the boot-time clock advance, but
/// the monotonic clock and timers don't.
pub fn suspend(time: Duration) {
    state().suspended.update(|before| before + time);
}

/// Lowers the queue's thresholds, and keeps their order. For example, a log is then long from 50
/// entries on, instead of 10,000.
pub fn lower_thresholds() {
    state().has_low_thresholds.set(true);
}

/// Runs a test in a new world with the seed 0.
pub fn run<T>(test: impl Future<Output = T>) -> T {
    run_seeded(0, test)
}

/// Runs a test in a new world, whose random numbers follow from the seed.
pub fn run_seeded<T>(seed: u64, test: impl Future<Output = T>) -> T {
    let mut output = None;
    run_boxed(seed, Box::pin(async { output = Some(test.await) }));
    output.unwrap()
}

/// Runs a test in a new world. This function isn't generic, so that tokio's scheduler is compiled
/// once, and is optimized even if the test isn't.
fn run_boxed(seed: u64, test: Pin<Box<dyn Future<Output = ()> + '_>>) {
    let _watchdog = Watchdog::start(seed);
    // Create this guard before the runtime, so that it is dropped last. Tasks still use the
    // simulation while they are dropped.
    let _uninstall = Uninstall;
    // The AWS SDK draws its pauses between attempts from this thread's generator of `fastrand`.
    fastrand::seed(seed);
    let runtime = Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build_local(Default::default())
        .unwrap();
    runtime.block_on(async {
        STATE.set(Some(Rc::new(State {
            start: Instant::now(),
            suspended: Default::default(),
            has_low_thresholds: Cell::new(false),
            // Invert the seed, so that a test that seeds another generator with it gets a different
            // sequence.
            random: SmallRng::seed_from_u64(!seed).into(),
            network: Network::default(),
            processes: Processes::default(),
        })));
        s3mq_seam::install(Some(&Simulated));
        timeout(DEADLOCK, test)
            .await
            .expect("the test waits for something that never happens");
    });
}

/// The simulated time since the world began.
pub fn elapsed() -> Duration {
    state().start.elapsed()
}

/// A guard that removes the world from its thread, even if the test panics.
struct Uninstall;

impl Drop for Uninstall {
    fn drop(&mut self) {
        s3mq_seam::install(None);
        STATE.take();
    }
}

struct Simulated;

impl World for Simulated {
    fn now(&self) -> (u64, i64) {
        let elapsed = elapsed();
        let wall_elapsed = elapsed + state().suspended.get();
        let monotonic_ns = MONOTONIC_START_NS + elapsed.as_nanos() as u64;
        let wall_us = WALL_START_US + wall_elapsed.as_micros() as i64;
        (monotonic_ns, wall_us)
    }

    fn suspended_ns(&self) -> u64 {
        state().suspended.get().as_nanos() as u64
    }

    fn random(&self) -> u64 {
        state().random.borrow_mut().random()
    }

    fn scaled(&self, versions: u64) -> u64 {
        if state().has_low_thresholds.get() {
            versions.isqrt() / 2
        } else {
            versions
        }
    }

    fn unblock(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        Box::pin(blocking::unblock(work))
    }

    fn block_on(&self, future: Pin<&mut dyn Future<Output = ()>>) {
        blocking::block_on(future);
    }

    fn listen(&self) -> (SocketAddr, mpsc::UnboundedReceiver<DuplexStream>) {
        network::listen()
    }

    fn http_client(&self, timeout: Duration) -> Box<dyn Any> {
        Box::new(network::client(timeout))
    }

    fn start(&self, arguments: &[String], environment: &[(String, String)]) -> Started {
        process::start(arguments, environment)
    }

    fn process(&self) -> Option<Arc<dyn Process>> {
        process::current()
    }
}
