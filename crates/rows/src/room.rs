//! A memory budget for rows. Limiting the size of the input wouldn't be enough, since `{}` may
//! expand to thousands of nulls. So a row's memory is counted before the row is accepted.

use crate::error::RowError;

/// A memory budget for rows, in bytes as [`bytes`](crate::bytes) counts them. Memory is deducted
/// before it is allocated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Room {
    max_bytes: usize,
    pub taken_bytes: usize,
}

impl Room {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self {
            max_bytes,
            taken_bytes: 0,
        }
    }

    pub(crate) fn unlimited() -> Self {
        Self::new(usize::MAX)
    }

    pub(crate) fn left_bytes(self) -> usize {
        self.max_bytes.saturating_sub(self.taken_bytes)
    }

    #[inline]
    pub(crate) fn is_exceeded(self) -> bool {
        self.taken_bytes > self.max_bytes
    }

    #[inline]
    pub(crate) fn take(&mut self, bytes: usize) -> Result<(), RowError> {
        self.taken_bytes = self.taken_bytes.saturating_add(bytes);
        if self.is_exceeded() {
            Err(self.refusal())
        } else {
            Ok(())
        }
    }

    #[cold]
    fn refusal(self) -> RowError {
        let max_bytes = self.max_bytes;
        RowError::new(format!(
            "the values and nulls take more than {max_bytes} bytes in memory; send less at a time"
        ))
    }
}
