//! The causes of other crates' errors, and their text on one line.

use std::error::Error;
use std::io;

use rustix::io::Errno;

use super::xml::ErrorBody;

/// An error and its causes. This includes an error inside an [`io::Error`], which `source` skips.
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

/// Why the HTTP client couldn't send a request, without the errors around that cause. Any other
/// error is returned as it is.
pub(in crate::storage) fn network_cause<'a>(
    error: &'a (dyn Error + 'static),
) -> &'a (dyn Error + 'static) {
    let of_client = chain(error).find(|cause| cause.is::<reqwest::Error>());
    of_client.and_then(Error::source).unwrap_or(error)
}

/// Whether this process or the system has run out of file descriptors.
pub(in crate::storage) fn is_out_of_files(error: &(dyn Error + 'static)) -> bool {
    let out_of_files = [Errno::MFILE, Errno::NFILE].map(Errno::raw_os_error);
    chain(error)
        .filter_map(|cause| cause.downcast_ref::<io::Error>()?.raw_os_error())
        .any(|number| out_of_files.contains(&number))
}

/// Makes one line of an error's text, without backtrace, markup or control characters.
pub(in crate::storage) fn compact(text: &str) -> String {
    let text = without_backtrace(text);
    let text = without_xml(text);
    let text = without_html(&text).replace(char::is_control, " ");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Like [`compact`], for one part of a store's answer, such as its message. The limit leaves room
/// for an `AccessDenied` of S3, which names a role, an action, a resource and a policy.
pub(super) fn excerpt(text: &str) -> String {
    const MAX_BYTES: usize = 500;
    without_middle(compact(text), MAX_BYTES)
}

/// Replaces the middle of a long text with `…`, and keeps at most `max_bytes` of the text. Both
/// ends are kept, because an error begins with what failed, and ends with the cause or the advice.
pub(super) fn without_middle(text: String, max_bytes: usize) -> String {
    if text.len() <= max_bytes {
        return text;
    }
    let head_end = text.floor_char_boundary(max_bytes / 2);
    let tail_start = text.ceil_char_boundary(text.len() - max_bytes / 2);
    format!("{} … {}", &text[..head_end], &text[tail_start..])
}

/// Cuts the text off where a backtrace begins, which is at the line of its frame 0.
fn without_backtrace(text: &str) -> &str {
    let mut end = 0;
    for line in text.split_inclusive('\n') {
        if line.starts_with(' ') && line.trim_start().starts_with("0: ") {
            break;
        }
        end += line.len();
    }
    &text[..end]
}

/// Replaces an S3 error body in the text by its code and message.
fn without_xml(text: &str) -> String {
    let Some(start) = text.find("<?xml").or_else(|| text.find("<Error>")) else {
        return text.to_owned();
    };
    let error = ErrorBody::of(text);
    let Some(code) = error.code else {
        return text.to_owned();
    };
    let message = error.message.unwrap_or_default();
    let after = text.rsplit_once("</Error>").map_or("", |(_, after)| after);
    format!("{}{code} {message}{after}", &text[..start])
}

/// Drops the tags of a proxy's error page.
fn without_html(text: &str) -> String {
    let lowercase = text.to_ascii_lowercase();
    let start = lowercase
        .find("<!doctype html")
        .or_else(|| lowercase.find("<html"));
    let (before, page) = text.split_at(start.unwrap_or(text.len()));

    let mut plain = before.to_owned();
    for element in page.split('<') {
        if let Some((_tag, words)) = element.split_once('>') {
            plain.push(' ');
            plain.push_str(words);
        }
    }
    plain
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
        let body = "status 403: <?xml version=\"1.0\"?>\n<Error><Code>AccessDenied</Code>\
            <Message>No way</Message><HostId>x</HostId></Error> at the end";
        assert_eq!(compact(body), "status 403: AccessDenied No way at the end");
    }
}
