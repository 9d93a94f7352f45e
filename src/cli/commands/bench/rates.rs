//! The rates of a bench: one rate, a list or a range.

use std::collections::BTreeSet;

use clap::Args;

use crate::base::exit::Failure;
use crate::base::units::{Rate, grouped};

/// The maximum number of rates in a range. More are probably a mistake.
const MAX_RATES: usize = 10_000;

#[derive(Debug, Args)]
pub(super) struct RateArgs {
    /// Messages per second, instead of a list or a range
    #[arg(
        long,
        value_name = "PER_SECOND",
        conflicts_with_all = ["range_start", "range_end", "range_step"]
    )]
    rate: Option<Rate>,

    /// Several rates, such as 10k,30k,70k. They are run from the lowest to the highest. A comma
    /// always separates two rates
    #[arg(
        long,
        value_name = "LIST",
        value_parser = parse_list,
        conflicts_with_all = ["rate", "range_start", "range_end", "range_step"]
    )]
    rates: Option<BTreeSet<Rate>>,

    /// First rate, whole or fractional
    #[arg(long, value_name = "PER_SECOND")]
    range_start: Option<Rate>,

    /// Last rate, included
    #[arg(long, value_name = "PER_SECOND")]
    range_end: Option<Rate>,

    /// Step between rates
    #[arg(long, value_name = "PER_SECOND")]
    range_step: Option<Rate>,
}

impl RateArgs {
    /// The rates to run, each once, in ascending order.
    pub(super) fn resolve(&self) -> Result<Vec<Rate>, Failure> {
        if let Some(rate) = self.rate {
            return Ok(vec![rate]);
        }
        if let Some(rates) = &self.rates {
            return Ok(rates.iter().copied().collect());
        }
        match (self.range_start, self.range_end, self.range_step) {
            (Some(start), Some(end), Some(step)) => range(start, end, step),
            _ => Err(Failure::usage(
                "give --rate for one rate, --rates for a list, or --range-start, --range-end and \
                 --range-step for a range",
            )),
        }
    }
}

fn range(start: Rate, end: Rate, step: Rate) -> Result<Vec<Rate>, Failure> {
    if start > end {
        return Err(Failure::usage(format!(
            "--range-start {start} is above --range-end {end}"
        )));
    }
    let rates: Vec<_> = start.sweep(end, step).take(MAX_RATES + 1).collect();
    if rates.len() > MAX_RATES {
        return Err(Failure::usage(format!(
            "these are more than {} rates; raise --range-step",
            grouped(MAX_RATES as u64)
        )));
    }
    Ok(rates)
}

fn parse_list(text: &str) -> Result<BTreeSet<Rate>, String> {
    text.split(',').map(parse_item).collect()
}

fn parse_item(item: &str) -> Result<Rate, String> {
    let item = item.trim();
    match item.as_bytes() {
        [] => Err("the list has an empty item; write it like 10k,30k".to_owned()),
        // A leading zero shows that the comma was meant to group digits, as in `10,000`.
        [b'0', b'0'..=b'9', ..] => Err(format!(
            "`{item}` is not a rate, and a comma always separates rates here; write ten thousand \
             as 10k or 10000"
        )),
        _ => item.parse(),
    }
}
