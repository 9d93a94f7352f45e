//! The one rule that chooses among candidates, in a plan as in a bench: take the cheapest. Speed
//! decides only among prices that can't be told apart.
//!
//! The rule is applied once with all [`Condition`]s holding, and once without each of them. The
//! choice depends on a condition if another system is then taken.

use serde::Serialize;
use serde_json::{Value, json};
use strum::{EnumIter, IntoEnumIterator};

use super::WEEK;
use super::offer::{Bills, Offer, Price, UsersCluster};
use crate::cost::BillRange;
use crate::spec::client::Client;
use crate::spec::variant::Variant;

/// What a price assumes, although nobody has said so. The one that matters most comes first.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, EnumIter)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Condition {
    /// The topic pays for all of the store's own machines.
    NeedsTheMachines,
    RunsTunedCluster,
    RunsCluster,
    /// The priced store meets the objective, as the measured one did.
    PricedStoreMeetsObjective,
    /// Messages are kept for a month, and not for Kafka's default of a week.
    KeptForAMonth,
    Uncompressed,
}

/// The candidate to take, and what that depends on.
#[derive(Clone, Debug)]
pub(crate) struct Recommendation {
    pub(crate) take: Pick,
    pub(crate) fallback: Option<Fallback>,
    /// The further conditions on which either pick depends.
    pub(crate) other_conditions: Vec<Condition>,
}

/// The candidate to take unless the condition holds.
#[derive(Clone, Debug)]
pub(crate) struct Fallback {
    pub(crate) condition: Condition,
    pub(crate) pick: Pick,
}

#[derive(Clone, Debug)]
pub(crate) struct Pick {
    /// The id of the offer.
    pub(crate) id: usize,
    /// `None` for Kafka.
    pub(crate) client: Option<Client>,
    variant: Variant,
    /// What a month costs in the case for which the candidate is taken, if that is known.
    pub(crate) usd: Option<BillRange>,
    /// Whether the prices left several candidates.
    pub(crate) is_by_speed: bool,
}

impl Recommendation {
    /// Returns `None` without offers.
    pub(crate) fn new(offers: &[Offer], bills: Bills) -> Option<Self> {
        let mut take = Pick::among(offers, bills)?;
        let mut reversals = reversals_of(&take, offers, bills).into_iter();
        let fallback = reversals.next();
        let mut further: Vec<_> = reversals.collect();

        if let Some(Fallback { condition, pick }) = &fallback {
            further.extend(reversals_of(pick, &condition.remove_from(offers)?, bills));
            if let (Condition::RunsTunedCluster, Some(usd)) = (condition, &mut take.usd) {
                usd.highest = usd.lowest;
            }
        }
        let mut other_conditions: Vec<_> = Condition::iter().collect();
        other_conditions.retain(|&other| further.iter().any(|found| found.condition == other));
        Some(Self {
            take,
            fallback,
            other_conditions,
        })
    }

    /// The condition that matters most.
    pub(crate) fn condition(&self) -> Option<Condition> {
        Some(self.fallback.as_ref()?.condition)
    }

    pub(crate) fn depends_on(&self, condition: Condition) -> bool {
        self.condition() == Some(condition) || self.other_conditions.contains(&condition)
    }

    /// The candidate to take, and then the one for the other case.
    pub(crate) fn picks(&self) -> impl Iterator<Item = &Pick> {
        let otherwise = self.fallback.iter().map(|fallback| &fallback.pick);
        std::iter::once(&self.take).chain(otherwise)
    }

    /// The ids of [`Self::picks`].
    pub(crate) fn ids(&self) -> Vec<usize> {
        self.picks().map(|pick| pick.id).collect()
    }

    /// The fields that `--json` has for a choice. They are empty if nothing is recommended.
    pub(crate) fn to_json(recommendation: Option<&Self>) -> Value {
        let mut picks = recommendation.into_iter().flat_map(Self::picks);
        json!({
            "take": picks.next().map(Pick::to_json),
            "condition": recommendation.and_then(Self::condition),
            "otherwise": picks.next().map(Pick::to_json),
            "other_conditions": recommendation.map_or(&[][..], |found| &found.other_conditions),
        })
    }
}

/// The conditions without which another system than `pick` is taken, each with that other pick.
fn reversals_of(pick: &Pick, offers: &[Offer], bills: Bills) -> Vec<Fallback> {
    let mut reversals: Vec<Fallback> = Vec::new();
    for condition in Condition::iter() {
        // Whoever needs a tuned cluster needs a cluster.
        let last = reversals.last().map(|found| found.condition);
        if condition == Condition::RunsCluster && last == Some(Condition::RunsTunedCluster) {
            continue;
        }
        if let Some(changed) = condition.remove_from(offers)
            && let Some(other) = Pick::among(&changed, bills)
            && other.client != pick.client
        {
            reversals.push(Fallback {
                condition,
                pick: other,
            });
        }
    }
    reversals
}

impl Pick {
    /// The fastest of the offers that no other one clearly undercuts. Of equals, it is the first.
    fn among(offers: &[Offer], bills: Bills) -> Option<Self> {
        let quotes: Vec<_> = offers
            .iter()
            .map(|offer| offer.price.quote(bills))
            .collect();
        let mut cheapest = Vec::new();
        for (offer, quote) in offers.iter().zip(&quotes) {
            if !quotes.iter().any(|other| other.is_clearly_below(quote)) {
                cheapest.push(offer);
            }
        }

        let fastest = cheapest
            .iter()
            .min_by(|a, b| a.p99_seconds.total_cmp(&b.p99_seconds))?;
        Some(Self {
            id: fastest.id,
            client: fastest.price.client(),
            variant: fastest.variant.clone(),
            usd: fastest.price.shown(),
            is_by_speed: cheapest.len() > 1,
        })
    }

    fn to_json(&self) -> Value {
        json!({
            "candidate": self.client.map_or("kafka".to_owned(), |client| client.to_string()),
            "variant": self.variant.to_text(),
            "usd_per_month": self.usd.map(|usd| [usd.lowest, usd.highest]),
        })
    }
}

impl Condition {
    /// Whether an option of the topic would settle this condition.
    pub(crate) fn is_about_topic(self) -> bool {
        matches!(self, Self::KeptForAMonth | Self::Uncompressed)
    }

    /// The offers for the case that this condition doesn't hold; `None` if they are unknown.
    fn remove_from(self, offers: &[Offer]) -> Option<Vec<Offer>> {
        let mut changed = offers.to_vec();
        if self == Self::PricedStoreMeetsObjective {
            changed.retain(|offer| !offer.is_measured_elsewhere);
        }
        for offer in &mut changed {
            match &mut offer.price {
                Price::Store {
                    traffic,
                    shares_machines,
                } => match self {
                    Self::NeedsTheMachines => *shares_machines = true,
                    Self::KeptForAMonth => **traffic = traffic.or_retention(WEEK),
                    Self::Uncompressed => **traffic = traffic.with_zstd()?,
                    _ => {}
                },
                Price::Kafka { side, cluster, .. } => match self {
                    Self::RunsTunedCluster => *cluster = (*cluster).max(UsersCluster::Default),
                    Self::RunsCluster => *cluster = UsersCluster::New,
                    Self::KeptForAMonth => **side = side.or_retention(WEEK),
                    Self::Uncompressed => **side = side.with_zstd()?,
                    _ => {}
                },
                Price::Unknown => {}
            }
        }
        Some(changed)
    }
}
