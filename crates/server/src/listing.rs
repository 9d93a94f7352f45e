//! Paginates sorted listings. The cost of a page depends on the size of the page and not of the
//! bucket, because one seek skips all keys that share a common prefix.

use std::ops::Bound;
use std::sync::Arc;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use s3s::dto::{CommonPrefix, EncodingType, Object, ObjectStorageClass, Timestamp};
use s3s::{S3Result, s3_error};

use super::blob;
use super::objects::etag;
use super::store::Objects;

/// The maximum number of entries of a page, as in S3.
const MAX_KEYS: usize = 1000;

/// The characters that S3 escapes with `encoding-type=url`.
const URL_ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'*');

#[derive(Debug)]
pub(super) struct Query<'a> {
    pub(super) prefix: &'a str,
    pub(super) delimiter: Option<&'a str>,
    pub(super) after: Position,
    pub(super) max_keys: usize,
}

impl Query<'_> {
    /// The common prefix into which the delimiter folds `key`, if any.
    fn common_prefix<'k>(&self, key: &'k str) -> Option<&'k str> {
        let delimiter = self.delimiter?;
        let position = key.strip_prefix(self.prefix)?.find(delimiter)?;
        Some(&key[..self.prefix.len() + position + delimiter.len()])
    }
}

/// Where a page begins: after this key or prefix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Position {
    Start,
    Key(String),
    /// After all keys with this prefix.
    Prefix(String),
}

pub(super) struct Page {
    pub(super) objects: Vec<(String, Arc<blob::Object>)>,
    pub(super) prefixes: Vec<String>,
    /// Where the next page begins, if there is one.
    pub(super) next: Option<Position>,
}

pub(super) fn page(all: &Objects, query: &Query<'_>) -> Page {
    let mut page = Page {
        objects: Vec::new(),
        prefixes: Vec::new(),
        next: None,
    };
    let Some(mut from) = begin(query) else {
        return page;
    };
    let mut last = None;
    loop {
        // At a common prefix, stop scanning and seek past all keys that have that prefix.
        let mut resume_at = None;
        let start = from.as_ref().map(String::as_str);
        for (key, object) in all.range::<str, _>((start, Bound::Unbounded)) {
            if !key.starts_with(query.prefix) {
                return page;
            }
            if page.objects.len() + page.prefixes.len() == query.max_keys {
                page.next = last;
                return page;
            }
            if let Some(prefix) = query.common_prefix(key) {
                page.prefixes.push(prefix.to_owned());
                last = Some(Position::Prefix(prefix.to_owned()));
                resume_at = prefix_successor(prefix);
                break;
            }
            page.objects.push((key.clone(), object.clone()));
            last = Some(Position::Key(key.clone()));
        }
        match resume_at {
            Some(end) => from = Bound::Included(end),
            None => return page,
        }
    }
}

/// The lower bound of the page's keys; `None` if no key can sort after `query.after`.
fn begin(query: &Query<'_>) -> Option<Bound<String>> {
    let prefix = query.prefix.to_owned();
    Some(match &query.after {
        Position::Key(key) if *key >= prefix => Bound::Excluded(key.clone()),
        Position::Prefix(group) => Bound::Included(prefix_successor(group)?.max(prefix)),
        Position::Key(_) | Position::Start => Bound::Included(prefix),
    })
}

/// The smallest string that sorts after all strings with this prefix, found by incrementing the
/// last character; `None` if there is no such string.
fn prefix_successor(prefix: &str) -> Option<String> {
    let mut prefix_successor = prefix.to_owned();
    while let Some(last) = prefix_successor.pop() {
        if let Some(next) = (last..=char::MAX).nth(1) {
            prefix_successor.push(next);
            return Some(prefix_successor);
        }
    }
    None
}

impl Position {
    /// A continuation token: opaque to clients, and safe in URLs and XML.
    pub(super) fn token(&self) -> String {
        match self {
            Self::Start => "s".to_owned(),
            Self::Key(key) => format!("k{}", utf8_percent_encode(key, NON_ALPHANUMERIC)),
            Self::Prefix(prefix) => format!("p{}", utf8_percent_encode(prefix, NON_ALPHANUMERIC)),
        }
    }

    pub(super) fn from_token(token: &str) -> Option<Self> {
        let (kind, position) = token.split_at_checked(1)?;
        let position = percent_decode_str(position)
            .decode_utf8()
            .ok()?
            .into_owned();
        match kind {
            "s" => Some(Self::Start),
            "k" => Some(Self::Key(position)),
            "p" => Some(Self::Prefix(position)),
            _ => None,
        }
    }

    /// The last key or prefix that was listed.
    pub(super) fn name(self) -> String {
        match self {
            Self::Start => String::new(),
            Self::Key(name) | Self::Prefix(name) => name,
        }
    }
}

/// How names appear in a listing. Clients ask for URL encoding because XML can't hold every key.
#[derive(Clone, Copy)]
pub(super) enum NameEncoding {
    Plain,
    Url,
}

impl NameEncoding {
    pub(super) fn new(requested: Option<&EncodingType>) -> Self {
        match requested {
            Some(requested) if requested.as_str() == EncodingType::URL => Self::Url,
            _ => Self::Plain,
        }
    }

    pub(super) fn encode(self, name: String) -> String {
        match self {
            Self::Plain => name,
            Self::Url => utf8_percent_encode(&name, URL_ESCAPED).to_string(),
        }
    }
}

/// The maximum number of entries of a page, from the request's `max-keys`.
pub(super) fn max_keys(asked: Option<i32>) -> S3Result<usize> {
    match asked.map(usize::try_from) {
        None => Ok(MAX_KEYS),
        Some(Ok(count)) => Ok(count.min(MAX_KEYS)),
        Some(Err(_)) => Err(s3_error!(InvalidArgument, "max-keys must not be negative.")),
    }
}

/// The entries of a page as S3 types.
pub(super) fn rows(page: Page, encoding: NameEncoding) -> (Vec<Object>, Vec<CommonPrefix>) {
    let mut objects = Vec::with_capacity(page.objects.len());
    for (key, object) in page.objects {
        objects.push(Object {
            key: Some(encoding.encode(key)),
            e_tag: Some(etag(&object.info)),
            size: Some(object.info.size as i64),
            last_modified: Some(Timestamp::from(object.info.modified)),
            storage_class: Some(ObjectStorageClass::from_static(
                ObjectStorageClass::STANDARD,
            )),
            ..Object::default()
        });
    }

    let prefixes = page.prefixes.into_iter().map(|prefix| CommonPrefix {
        prefix: Some(encoding.encode(prefix)),
    });
    (objects, prefixes.collect())
}
