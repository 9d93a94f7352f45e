//! The queue's errors as the exceptions of `s3mq/_errors.py`.

use pyo3::{PyErr, import_exception};
use s3mq_queue::{ErrorKind, Remedy};

import_exception!(s3mq._errors, Error);
import_exception!(s3mq._errors, InvalidError);
import_exception!(s3mq._errors, CredentialsError);
import_exception!(s3mq._errors, UnavailableError);
import_exception!(s3mq._errors, UnsupportedError);
import_exception!(s3mq._errors, NotFoundError);
import_exception!(s3mq._errors, InUseError);
import_exception!(s3mq._errors, TakenOverError);
import_exception!(s3mq._errors, LostError);
import_exception!(s3mq._errors, BrokenError);
import_exception!(s3mq._errors, ClosedError);
import_exception!(s3mq._errors, ForkError);

/// Converts a queue's error to a Python exception. This needs no GIL, because PyO3 creates the
/// exception object lazily.
pub(crate) fn exception(error: s3mq_queue::Error) -> PyErr {
    let new: fn((String, bool)) -> PyErr = match error.kind() {
        ErrorKind::Invalid => InvalidError::new_err,
        ErrorKind::Credentials => CredentialsError::new_err,
        ErrorKind::Unavailable => UnavailableError::new_err,
        ErrorKind::Unsupported => UnsupportedError::new_err,
        ErrorKind::NotFound => NotFoundError::new_err,
        ErrorKind::InUse => InUseError::new_err,
        ErrorKind::TakenOver => TakenOverError::new_err,
        ErrorKind::Lost => LostError::new_err,
        ErrorKind::Broken => BrokenError::new_err,
        ErrorKind::Closed => ClosedError::new_err,
        _ => Error::new_err,
    };
    new((error.to_string(), error.is_in_doubt()))
}

/// Words a remedy in terms of the Python package's options.
pub(crate) fn wording(remedy: Remedy) -> Option<&'static str> {
    Some(match remedy {
        Remedy::Endpoint => "give endpoint_url in storage_options",
        Remedy::Bucket => "give the URL as s3://BUCKET/PATH",
        Remedy::AwsBackend => "give access_key_id and secret_access_key in storage_options",
        Remedy::Region => "give region in storage_options",
        Remedy::VirtualAddressing => "set virtual_hosted_style_request in storage_options",
        Remedy::TrustAuthority => {
            "give the certificate of the store's CA as ca_bundle in storage_options"
        }
        Remedy::RequestTimeout => "(request_timeout)",
        Remedy::RetryTimeout => "(retry_timeout)",
        Remedy::Rows => "rows=True",
        _ => return None,
    })
}
