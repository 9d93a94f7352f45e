//! Handles a standard input or output that the parent process has left closed or non-blocking.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Whether the descriptors 0 and 1 were closed when the process started.
static WAS_CLOSED: [AtomicBool; 2] = [const { AtomicBool::new(false) }; 2];

/// Runs `note_closed` before `main`. Later would be too late, because Rust's runtime replaces a
/// closed descriptor with /dev/null, which looks like a deliberate redirection.
#[used]
#[allow(unsafe_code, reason = "the function needs nothing of Rust's runtime")]
#[cfg_attr(
    target_vendor = "apple",
    unsafe(link_section = "__DATA,__mod_init_func")
)]
#[cfg_attr(not(target_vendor = "apple"), unsafe(link_section = ".init_array"))]
static NOTE_CLOSED: extern "C" fn() = note_closed;

#[allow(unsafe_code, reason = "rustix takes only open descriptors")]
extern "C" fn note_closed() {
    for (fd, was_closed) in (0..).zip(&WAS_CLOSED) {
        // SAFETY: F_GETFD only reads a flag, and fails if the descriptor is closed.
        let flags = unsafe { libc::fcntl(fd, libc::F_GETFD) };
        was_closed.store(flags == -1, Relaxed);
    }
}

/// Standard input or output without a buffer. Reads and writes block, even if another process that
/// shares it has made it non-blocking.
#[derive(Debug)]
pub struct Stream(File);

impl Stream {
    /// Standard input. Fails if the process was started without one.
    pub fn input() -> io::Result<Self> {
        Self::of(io::stdin().as_fd(), &WAS_CLOSED[0])
    }

    /// Standard output. Fails if the process was started without one.
    pub fn output() -> io::Result<Self> {
        Self::of(io::stdout().as_fd(), &WAS_CLOSED[1])
    }

    fn of(fd: BorrowedFd<'_>, was_closed: &AtomicBool) -> io::Result<Self> {
        if was_closed.load(Relaxed) {
            return Err(io::Error::other(
                "it is closed; redirect it to a file, a pipe or /dev/null",
            ));
        }
        Ok(Self(fd.try_clone_to_owned()?.into()))
    }

    pub(crate) fn file(&self) -> &File {
        &self.0
    }

    /// The file, if it is a regular one.
    pub fn regular_file(&self) -> Option<&File> {
        let metadata = self.0.metadata().ok()?;
        metadata.is_file().then_some(&self.0)
    }

    /// Waits until a read wouldn't block. Returns false instead once `stop` is readable, or its
    /// other end is closed.
    #[allow(unsafe_code, reason = "rustix is built without poll")]
    pub fn wait_for_input(&self, stop: BorrowedFd<'_>) -> io::Result<bool> {
        let mut wanted = [stop, self.0.as_fd()].map(|fd| libc::pollfd {
            fd: fd.as_raw_fd(),
            events: libc::POLLIN,
            revents: 0,
        });
        // SAFETY: `wanted` has two valid entries.
        while unsafe { libc::poll(wanted.as_mut_ptr(), 2, -1) } == -1 {
            let error = io::Error::last_os_error();
            if error.kind() != io::ErrorKind::Interrupted {
                return Err(error);
            }
        }
        Ok(wanted[0].revents == 0)
    }

    /// Retries a read or write after `EINTR`, and after `EAGAIN` once `poll` reports `events`.
    #[allow(unsafe_code, reason = "rustix is built without poll")]
    fn when_ready(
        &self,
        events: libc::c_short,
        mut transfer: impl FnMut(&File) -> io::Result<usize>,
    ) -> io::Result<usize> {
        loop {
            match transfer(&self.0) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    let mut wanted = libc::pollfd {
                        fd: self.0.as_raw_fd(),
                        events,
                        revents: 0,
                    };
                    // SAFETY: `wanted` is one valid entry. The result can be ignored, since the
                    // next transfer reports any error.
                    unsafe { libc::poll(&mut wanted, 1, -1) };
                }
                done => return done,
            }
        }
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.when_ready(libc::POLLIN, |mut file| file.read(buffer))
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.when_ready(libc::POLLOUT, |mut file| file.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
