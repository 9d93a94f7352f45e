//! The test kit's attribute, which has to be a crate of its own.

#![allow(clippy::unwrap_used, reason = "the code that is parsed is constant")]

use proc_macro::{Delimiter, Group, TokenStream, TokenTree};

/// Like `#[tokio::test]`, but runs the `async fn` in a simulated world with the seed 0.
#[proc_macro_attribute]
pub fn test(arguments: TokenStream, function: TokenStream) -> TokenStream {
    assert!(
        arguments.is_empty(),
        "this attribute takes no arguments; for another seed, call `run_seeded`"
    );
    let code = |text: &str| text.parse::<TokenStream>().unwrap().into_iter();
    let group = |delimiter, tokens| [TokenTree::from(Group::new(delimiter, tokens))];
    let mut signature = Vec::from_iter(function);
    let future = code("async").chain(signature.pop()).collect();
    signature.retain(|token| token.to_string() != "async");
    let body = code("::s3mq_testkit::run")
        .chain(group(Delimiter::Parenthesis, future))
        .collect();
    code("#[::core::prelude::v1::test]")
        .chain(signature)
        .chain(group(Delimiter::Brace, body))
        .collect()
}
