//! Makes listings leave out keys that exist, as a MinIO cluster does while a key is overwritten, and
//! as any MinIO does with a key that is created while a large directory is being read.
//!
//! The answer's XML is edited, so that this also works in front of another store.

use std::collections::HashMap;
use std::ops::Range;

use http::header::{ACCEPT_ENCODING, AUTHORIZATION, CONTENT_LENGTH, IF_MATCH, IF_NONE_MATCH};
use http::{HeaderMap, Response};
use http_body_util::BodyExt;
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use s3s::{Body, HttpError, HttpResponse};
use tokio::time::Instant;

use super::rules::Omission;
use crate::listing::NameEncoding;

#[derive(Clone, Copy, Debug)]
struct LastPut {
    has_replaced: bool,
    ended: Instant,
}

/// The last PUT of each key that was written through this server.
#[derive(Debug, Default)]
pub(super) struct Writes(Mutex<HashMap<String, LastPut>>);

impl Writes {
    /// Infers from a PUT's conditional headers whether it overwrites an object if it succeeds;
    /// `None` for an unconditional PUT.
    pub(super) fn replaces(headers: &HeaderMap) -> Option<bool> {
        if headers.contains_key(IF_MATCH) {
            Some(true)
        } else if headers.contains_key(IF_NONE_MATCH) {
            Some(false)
        } else {
            None
        }
    }

    /// Records a successful PUT. An unconditional PUT counts as an overwrite if the key was written
    /// before.
    pub(super) fn note(&self, key: &str, replaces: Option<bool>) {
        let mut keys = self.0.lock();
        let replaces = replaces.unwrap_or_else(|| keys.contains_key(key));
        keys.insert(
            key.to_owned(),
            LastPut {
                has_replaced: replaces,
                ended: Instant::now(),
            },
        );
    }

    fn last_put(&self, key: &str) -> Option<LastPut> {
        self.0.lock().get(key).copied()
    }
}

/// Keeps a store behind the proxy from compressing its listing, which couldn't be edited then. A
/// header that the client has signed must stay.
pub(super) fn ask_for_plain_xml(headers: &mut HeaderMap) {
    let signature = headers
        .get(AUTHORIZATION)
        .and_then(|value| value.to_str().ok());
    if signature.is_none_or(|text| !text.contains(ACCEPT_ENCODING.as_str())) {
        headers.remove(ACCEPT_ENCODING);
    }
}

impl Omission {
    /// Removes entries from a listing's response, and returns the new response and whether any
    /// entry was removed. `nth` counts the requests that the rule has matched.
    pub(super) async fn apply(
        &self,
        answer: HttpResponse,
        nth: u64,
        began: Instant,
        writes: Option<&Writes>,
    ) -> Result<(HttpResponse, bool), HttpError> {
        let (mut head, body) = answer.into_parts();
        let collected = body.collect().await.map_err(HttpError::from_std_error)?;
        let body = collected.to_bytes();
        let shorter = str::from_utf8(&body)
            .ok()
            .and_then(|xml| self.without(xml, nth, began, writes));
        let has_omitted = shorter.is_some();
        let body = shorter.map_or(body, Into::into);
        head.headers.insert(CONTENT_LENGTH, body.len().into());
        Ok((Response::from_parts(head, Body::from(body)), has_omitted))
    }

    /// Whether the rule may omit this key or common prefix.
    fn may_omit(&self, name: &str, began: Instant, writes: Option<&Writes>) -> bool {
        if let Some(pattern) = &self.listed
            && !pattern.matches(name)
        {
            return false;
        }
        let put = writes.and_then(|writes| writes.last_put(name));
        if self.delay_ms.is_some() && put.is_none_or(|put| put.ended <= began) {
            return false;
        }
        !self.overwritten || put.is_some_and(|put| put.has_replaced)
    }

    /// The listing without the omitted entries; `None` if it has none that may be omitted.
    fn without(
        &self,
        xml: &str,
        nth: u64,
        began: Instant,
        writes: Option<&Writes>,
    ) -> Option<String> {
        let encoding = match text_of(xml, "EncodingType") {
            Some("url") => NameEncoding::Url,
            _ => NameEncoding::Plain,
        };
        let entries = elements(xml, "Contents").chain(elements(xml, "CommonPrefixes"));
        let mut omitted = Vec::new();
        for range in entries {
            let entry = &xml[range.clone()];
            let name = text_of(entry, "Key").or_else(|| text_of(entry, "Prefix"));
            if let Some(name) = name
                && self.may_omit(&decoded(name, encoding), began, writes)
            {
                omitted.push(range);
            }
        }

        if omitted.is_empty() {
            return None;
        }

        // Start one candidate later for each listing, so that all candidates are omitted in turn.
        let first = (nth - 1) % omitted.len() as u64;
        omitted.rotate_left(first as usize);
        if let Some(max_keys) = self.keys {
            omitted.truncate(max_keys.0 as usize);
        }
        omitted.sort_by_key(|entry| entry.start);

        let mut shorter = xml.to_owned();
        for range in omitted.iter().rev() {
            shorter.replace_range(range.clone(), "");
        }
        if let Some(count) = text_of(xml, "KeyCount")
            && let Ok(count) = count.parse::<usize>()
        {
            let remaining = count.saturating_sub(omitted.len());
            let old = format!("<KeyCount>{count}</KeyCount>");
            let new = format!("<KeyCount>{remaining}</KeyCount>");
            shorter = shorter.replacen(&old, &new, 1);
        }
        Some(shorter)
    }
}

/// The byte ranges of the elements with this name, including their tags.
fn elements(xml: &str, name: &str) -> impl Iterator<Item = Range<usize>> {
    let open = format!("<{name}>");
    let close = format!("</{name}>");
    let mut end = 0;
    std::iter::from_fn(move || {
        let start = end + xml[end..].find(&open)?;
        end = start + xml[start..].find(&close)? + close.len();
        Some(start..end)
    })
}

/// The text of the first element with this name.
fn text_of<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (_, after_tag) = xml.split_once(&format!("<{name}>"))?;
    let (text, _) = after_tag.split_once('<')?;
    Some(text)
}

fn decoded(name: &str, encoding: NameEncoding) -> String {
    if matches!(encoding, NameEncoding::Url) {
        return percent_decode_str(&name.replace('+', " "))
            .decode_utf8_lossy()
            .into_owned();
    }
    // `&amp;` comes last, so that nothing is decoded twice.
    let entities = [
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&amp;", "&"),
    ];
    let mut name = name.to_owned();
    for (entity, character) in entities {
        name = name.replace(entity, character);
    }
    name
}
