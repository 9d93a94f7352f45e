//! The attribute `#[s3mq_testkit::test]`. Procedural macros need a separate crate.

#![allow(clippy::unwrap_used, reason = "the code that is parsed is constant")]

use proc_macro::{Delimiter, Group, TokenStream, TokenTree};

/// Like `#[tokio::test]`, but runs the `async fn` in a simulated world with the seed 0.
#[proc_macro_attribute]
pub fn test(arguments: TokenStream, function: TokenStream) -> TokenStream {
    assert!(
        arguments.is_empty(),
        "this attribute takes no arguments; for another seed, call `run_seeded`"
    );

    // The last token of a function is its body.
    let mut signature: Vec<TokenTree> = function.into_iter().collect();
    let original_body = signature.pop();
    signature.retain(|token| token.to_string() != "async");

    let mut future = parse("async");
    future.extend(original_body);

    let mut body = parse("::s3mq_testkit::run");
    body.extend(enclose(Delimiter::Parenthesis, future));

    let mut test = parse("#[::core::prelude::v1::test]");
    test.extend(signature);
    test.extend(enclose(Delimiter::Brace, body));
    test
}

fn parse(code: &str) -> TokenStream {
    code.parse().unwrap()
}

/// Puts the tokens between a pair of delimiters.
fn enclose(delimiter: Delimiter, tokens: TokenStream) -> TokenStream {
    TokenTree::from(Group::new(delimiter, tokens)).into()
}
