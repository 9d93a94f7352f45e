//! Assertions about the figures of a rate: `p99<1s`, `lost=0`, and for a single rate
//! `10k:p99<250ms`.

use std::fmt;
use std::str::FromStr;

use super::figure::{Figure, Unit};
use crate::base::units::Rate;

/// A condition for all rates, or for a single rate.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Assertion {
    /// The rate to which the condition applies; `None` for all rates.
    pub(crate) rate: Option<Rate>,
    pub(crate) condition: Condition,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Condition {
    /// The rate's verdict must be `sustained`.
    Sustained,
    Limit(FigureLimit),
}

/// A limit on a figure, such as `p99<1s`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct FigureLimit {
    pub(crate) figure: Figure,
    pub(crate) relation: Relation,
    /// The value with which the figure is compared, in the figure's unit.
    pub(crate) threshold: f64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Relation {
    Below,
    AtMost,
    Above,
    AtLeast,
    Equal,
}

impl Relation {
    /// Longer signs come first, so that `<=` isn't parsed as `<`.
    const ALL: [Self; 5] = [
        Self::AtMost,
        Self::AtLeast,
        Self::Below,
        Self::Above,
        Self::Equal,
    ];

    fn sign(self) -> &'static str {
        match self {
            Self::Below => "<",
            Self::AtMost => "<=",
            Self::Above => ">",
            Self::AtLeast => ">=",
            Self::Equal => "=",
        }
    }
}

impl FromStr for Condition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.trim().eq_ignore_ascii_case("sustained") {
            return Ok(Self::Sustained);
        }

        for relation in Relation::ALL {
            let Some((figure, threshold)) = text.split_once(relation.sign()) else {
                continue;
            };
            let figure = figure.trim().parse::<Figure>()?;
            if relation == Relation::Equal && figure.unit() != Unit::Messages {
                return Err(format!("{figure} is never exactly a value; use < or >"));
            }
            let threshold = figure.unit().parse(threshold.trim())?;
            return Ok(Self::Limit(FigureLimit {
                figure,
                relation,
                threshold,
            }));
        }

        let expected = "must be a figure, a relation and a limit, such as p99<1s, lost=0 or \
                        10k:p99<250ms; or sustained";
        Err(expected.to_owned())
    }
}

impl FromStr for Assertion {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            Some((rate, condition)) => Ok(Self {
                rate: Some(rate.trim().parse()?),
                condition: condition.parse()?,
            }),
            None => Ok(Self {
                rate: None,
                condition: text.parse()?,
            }),
        }
    }
}

/// Formats the assertion as results store it or, with `{:#}`, as people write it.
impl fmt::Display for Assertion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Condition::Limit(limit) = self.condition else {
            return f.write_str("sustained");
        };
        let unit = limit.figure.unit();
        let threshold = if f.alternate() {
            unit.show_limit(limit.threshold)
        } else {
            unit.show_exactly(limit.threshold)
        };
        write!(f, "{} {} {threshold}", limit.figure, limit.relation.sign())
    }
}

impl Assertion {
    /// The assertion as text that can be parsed again.
    pub(crate) fn to_text(&self) -> String {
        match self.rate {
            Some(rate) => format!("{rate}:{self}"),
            None => self.to_string(),
        }
    }
}

/// Parses an assertion that applies to all rates.
///
/// # Errors
/// When the text is no assertion, or is one for a single rate.
pub(crate) fn parse_objective(text: &str) -> Result<Assertion, String> {
    let assertion: Assertion = text.parse()?;
    match assertion.rate {
        Some(rate) => Err(format!("leave the rate out: `{rate}:` is for --assert")),
        None => Ok(assertion),
    }
}
