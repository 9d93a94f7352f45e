//! The errors in a store's XML answers.

use serde::Deserialize;

/// An `<Error>`: the answer to a request, or to one key of a DeleteObjects request.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(in crate::storage) struct ErrorBody {
    pub(in crate::storage) code: Option<String>,
    pub(in crate::storage) message: Option<String>,
    pub(in crate::storage) region: Option<String>,
}

impl ErrorBody {
    /// The error in an answer. All fields are `None` if the answer has no error.
    pub(in crate::storage) fn of(body: &str) -> Self {
        // Successful listings come through here too. Search for the tag first, to avoid parsing
        // them twice.
        let Some(start) = body.find("<Error>").or_else(|| body.find("<Error ")) else {
            return Self::default();
        };
        quick_xml::de::from_str(&body[start..]).unwrap_or_default()
    }

    /// Parses the per-key errors of a DeleteObjects response; `None` unless `body` is a complete
    /// `<DeleteResult>`.
    pub(in crate::storage) fn from_deletion(body: &str) -> Option<Vec<Self>> {
        #[derive(Deserialize)]
        enum Answer {
            DeleteResult {
                #[serde(default, rename = "Error")]
                errors: Vec<ErrorBody>,
            },
        }
        let Answer::DeleteResult { errors } = quick_xml::de::from_str(body).ok()?;
        Some(errors)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entities_and_character_data_become_text() {
        let body = "<Error xmlns='x'><Code><![CDATA[No]]></Code>\
            <Message>&#39;a&#39; &amp; b</Message></Error>";
        let error = ErrorBody::of(body);

        assert_eq!(error.code.as_deref(), Some("No"));
        assert_eq!(error.message.as_deref(), Some("'a' & b"));
    }

    #[test]
    fn only_a_whole_result_counts_as_a_deletion() {
        let keys = "<Error><Code>SlowDown</Code></Error><Deleted><Key>a</Key></Deleted>".repeat(2);
        let count = |body: &str| ErrorBody::from_deletion(body).map(|errors| errors.len());
        assert_eq!(
            count(&format!(
                "<?xml version='1.0'?><DeleteResult>{keys}</DeleteResult>"
            )),
            Some(2)
        );
        assert_eq!(count(&format!("<DeleteResult>{keys}")), None);
        assert_eq!(count("<Error><Code>InternalError</Code></Error>"), None);
    }
}
