//! Watches the program at the other end of a pipe or a Unix socket.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::UnixStream;

use crate::{IS_PORTABLE, Stream};

/// The reader of a stream that this process writes.
#[derive(Debug)]
pub struct Reader {
    /// The writing end.
    end: File,
    is_socket: bool,
}

/// What lies between the writer and its reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unread {
    /// The reader has taken all but this many bytes.
    Exactly(u64),
    /// A socket reports only the memory of its unread bytes, which falls as the reader takes them.
    Memory(u64),
    /// The system doesn't say, as when it has discarded the bytes of a reader that left.
    Unknown,
}

/// How much can lie between the writer and its reader, so that a write doesn't wait.
#[derive(Clone, Copy, Debug)]
pub struct Capacity {
    /// A write may take a page of its own, however short it is.
    pub pages: u64,
    /// The size of a page.
    pub page_bytes: u64,
}

impl Reader {
    /// Returns `None` unless the system tells how far the reader of `stream` has come. Linux does
    /// so for pipes and Unix sockets, and macOS for pipes.
    pub fn of(stream: &Stream) -> io::Result<Option<Self>> {
        let end = stream.file().try_clone()?;
        let is_pipe = end.metadata()?.file_type().is_fifo();
        // Only a Unix socket has an address of this type.
        let as_socket = UnixStream::from(OwnedFd::from(end.try_clone()?));
        let is_socket = !IS_PORTABLE && as_socket.local_addr().is_ok();
        if !is_pipe && !is_socket {
            return Ok(None);
        }
        Ok(Some(Self { end, is_socket }))
    }

    /// A socket's capacity is unknown, and so is that of a pipe on macOS. They get the least that
    /// their system gives by default.
    #[allow(unsafe_code, reason = "rustix is built without these calls")]
    pub fn capacity(&self) -> Capacity {
        #[cfg(target_os = "linux")]
        if !IS_PORTABLE && !self.is_socket {
            // SAFETY: the call only reads a property of the descriptor.
            let bytes = unsafe { libc::fcntl(self.end.as_raw_fd(), libc::F_GETPIPE_SZ) };
            // SAFETY: the call only reads a constant of the system.
            let page_bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
            if let (Ok(bytes), Ok(page_bytes)) = (u64::try_from(bytes), u64::try_from(page_bytes)) {
                return Capacity {
                    pages: (bytes / page_bytes).max(1),
                    page_bytes,
                };
            }
        }
        Capacity {
            pages: if self.is_socket { 32 } else { 4 },
            page_bytes: 4096,
        }
    }

    /// Whether the reader has closed its end.
    pub fn has_left(&self) -> bool {
        self.events() & (libc::POLLERR | libc::POLLHUP) != 0
    }

    /// What the reader hasn't taken. Don't ask after a failed write, which clears the error by
    /// which a socket shows that bytes were discarded.
    pub fn unread(&self) -> io::Result<Unread> {
        if self.is_socket {
            return self.unread_in_socket();
        }
        let bytes = rustix::io::ioctl_fionread(&self.end)?;
        if !IS_PORTABLE {
            return Ok(Unread::Exactly(bytes));
        }
        // macOS gives the count as the size of the writing end, and only while there is a reader.
        let bytes = bytes.max(self.end.metadata()?.len());
        if self.has_left() {
            return Ok(Unread::Unknown);
        }
        Ok(Unread::Exactly(bytes))
    }

    #[allow(unsafe_code, reason = "rustix lacks this request")]
    fn unread_in_socket(&self) -> io::Result<Unread> {
        let mut memory: libc::c_int = 0;
        // SAFETY: the request writes one `c_int`.
        let result = unsafe { libc::ioctl(self.end.as_raw_fd(), libc::TIOCOUTQ, &mut memory) };
        if result == -1 {
            return Err(io::Error::last_os_error());
        }
        if memory > 0 {
            return Ok(Unread::Memory(memory.unsigned_abs().into()));
        }
        // A reader that leaves unread bytes behind empties the socket too, and resets it.
        if self.events() & libc::POLLERR != 0 {
            return Ok(Unread::Unknown);
        }
        Ok(Unread::Exactly(0))
    }

    /// The events that `poll` reports now. A failure counts as no event.
    #[allow(unsafe_code, reason = "rustix is built without poll")]
    fn events(&self) -> libc::c_short {
        let mut wanted = libc::pollfd {
            fd: self.end.as_raw_fd(),
            events: libc::POLLOUT,
            revents: 0,
        };
        // SAFETY: `wanted` is one valid entry.
        unsafe { libc::poll(&mut wanted, 1, 0) };
        wanted.revents
    }
}
