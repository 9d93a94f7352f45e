//! The causes of other crates' errors, and their text on one line.

use std::error::Error;
use std::io;

use rustix::io::Errno;

use super::xml::ErrorBody;

/// An error and its causes, including those that an [`io::Error`] wraps, which its `source` skips.
pub(in crate::storage) fn chain<'a>(
    error: &'a (dyn Error + 'static),
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&cause| {
        match cause.downcast_ref().and_then(io::Error::get_ref) {
            Some(wrapped) => Some(wrapped),
            None => cause.source(),
        }
    })
}

/// Whether this process or the system has run out of file descriptors.
pub(in crate::storage) fn is_out_of_files(error: &(dyn Error + 'static)) -> bool {
    let mut numbers =
        chain(error).filter_map(|cause| cause.downcast_ref::<io::Error>()?.raw_os_error());
    numbers.any(|number| {
        [Errno::MFILE, Errno::NFILE]
            .map(Errno::raw_os_error)
            .contains(&number)
    })
}

pub(in crate::storage) fn compact(text: &str) -> String {
    // A backtrace begins with the line of its frame 0.
    let frame = |line: &&str| line.starts_with(' ') && line.trim_start().starts_with("0: ");
    let text = match text.lines().find(frame) {
        Some(line) => &text[..line.as_ptr() as usize - text.as_ptr() as usize],
        None => text,
    };
    let ErrorBody { code, message, .. } = ErrorBody::of(text);
    let text = match (text.find("<?xml").or_else(|| text.find("<Error>")), code) {
        (Some(start), Some(code)) => {
            let message = message.unwrap_or_default();
            let end = text
                .rfind("</Error>")
                .map_or(text.len(), |at| at + "</Error>".len());
            format!("{}{code} {message}{}", &text[..start], &text[end..])
        }
        _ => text.to_owned(),
    };
    let text = without_html(&text).replace(char::is_control, " ");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Drops the tags of a proxy's error page.
fn without_html(text: &str) -> String {
    let lowercase = text.to_ascii_lowercase();
    let start = lowercase
        .find("<!doctype html")
        .or_else(|| lowercase.find("<html"));
    let (before, page) = text.split_at(start.unwrap_or(text.len()));
    let words = page
        .split('<')
        .filter_map(|tagged| Some(tagged.split_once('>')?.1));
    words.fold(before.to_owned(), |all, words| all + " " + words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_page_becomes_plain_text() {
        assert_eq!(
            compact("413: <HTML><h1>Too\x07large</h1><hr>nginx</HTML>"),
            "413: Too large nginx"
        );
    }

    #[test]
    fn an_error_body_is_cut_to_code_and_message() {
        let body = "status 403: <?xml version=\"1.0\"?>\n<Error><Code>AccessDenied</Code><Message>No way</Message><HostId>x</HostId></Error> at the end";
        assert_eq!(compact(body), "status 403: AccessDenied No way at the end");
    }
}
