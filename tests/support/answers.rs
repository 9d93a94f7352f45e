//! Changes to a store's HTTP answers, with which a gateway imitates other stores.

use super::gateway::Gateway;
use super::store::Store;

/// Splits an answer into its head and its body. The head includes the line break after its last
/// header.
pub(crate) fn parts(answer: &[u8]) -> (String, &[u8]) {
    let end = answer
        .windows(4)
        .position(|bytes| bytes == b"\r\n\r\n")
        .unwrap_or(answer.len() - 2);
    let head = String::from_utf8_lossy(&answer[..end + 2]).into_owned();
    let body = answer.get(end + 4..).unwrap_or_default();
    (head, body)
}

/// The answer without its header of this name.
pub(crate) fn without_header(answer: &[u8], name: &str) -> Vec<u8> {
    let (head, body) = parts(answer);
    let is_other = |line: &&str| !line.to_lowercase().starts_with(&format!("{name}:"));
    let head: String = head.split_inclusive("\r\n").filter(is_other).collect();
    [head.as_bytes(), b"\r\n", body].concat()
}

/// The answer with this body in place of its own.
pub(crate) fn with_body(answer: &[u8], body: &str) -> Vec<u8> {
    let without_length = without_header(answer, "content-length");
    let (head, _) = parts(&without_length);
    format!("{head}Content-Length: {}\r\n\r\n{body}", body.len()).into_bytes()
}

/// The answer in chunks, so that nobody knows its length beforehand.
pub(crate) fn in_chunks(answer: &[u8]) -> Vec<u8> {
    let without_length = without_header(answer, "content-length");
    let (head, body) = parts(&without_length);
    let head = format!(
        "{head}Transfer-Encoding: chunked\r\n\r\n{:x}\r\n",
        body.len()
    );
    [head.as_bytes(), body, b"\r\n0\r\n\r\n"].concat()
}

/// A gateway that reverses each page of a listing, since S3 Express One Zone and Storj don't list
/// keys in sorted order.
pub(crate) fn before_an_unsorted_store(store: &Store) -> Gateway {
    Gateway::changing(store.endpoint(), |head, answer| {
        let (_, body) = parts(&answer);
        let text = String::from_utf8_lossy(body).into_owned();
        let Some(start) = text.find("<Contents>") else {
            return answer;
        };
        let Some(last) = text.rfind("</Contents>") else {
            return answer;
        };
        assert!(head.contains("list-type=2"), "{head}");

        let end = last + "</Contents>".len();
        let mut entries: Vec<_> = text[start..end].split_inclusive("</Contents>").collect();
        entries.reverse();
        let reversed = format!("{}{}{}", &text[..start], entries.concat(), &text[end..]);
        with_body(&answer, &reversed)
    })
}
