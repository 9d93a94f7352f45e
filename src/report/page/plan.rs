//! `plan --chart`: the monthly cost of the store and of Kafka against the throughput.

use super::axis::Scale;
use super::caption::Caption;
use super::chart::{
    AxisUnit, COLOURS, Chart, Dash, FIRST_COLOUR, Limit, Line, Pin, PinKind, Place,
};
use crate::base::amounts::dollars;
use crate::base::units::Rate;
use crate::cost::{ClusterName, CostComparison};
use crate::report::answer::{PlanAnswer, PlannedRate};

/// The chart reaches this factor beyond the user's topic and the break-evens.
const MARGIN: f64 = 10.0;
const STEPS: u32 = 120;
const KAFKA_COLOUR: usize = FIRST_COLOUR + 1;

/// A chart that has Kafka's lines, and gets a line for each of its [`Self::variants`].
pub(crate) struct PlanChart<'a> {
    answer: &'a PlanAnswer<'a>,
    /// The average rates at which the lines have values.
    pub(crate) rates: Vec<Rate>,
    store_lines: Vec<Line>,
}

impl<'a> PlanChart<'a> {
    pub(crate) fn new(answer: &'a PlanAnswer<'a>) -> Self {
        let featured = answer.featured();
        let mut lowest = featured.rate.costs.store.rate;
        let mut highest = lowest;
        for point in break_evens(featured) {
            lowest = lowest.min(point.rate);
            highest = highest.max(point.rate);
        }

        let start = lowest.per_second() / MARGIN;
        let span = highest.per_second() * MARGIN / start;
        let mut rates = Vec::new();
        for step in 0..=STEPS {
            let rate = start * span.powf(f64::from(step) / f64::from(STEPS));
            rates.extend(Rate::try_from(rate));
        }
        Self {
            answer,
            rates,
            store_lines: Vec::new(),
        }
    }

    /// The variants to draw: the featured one, and the next best ones with the same cost of Kafka,
    /// since the chart has Kafka's lines only once.
    pub(crate) fn variants(&self) -> Vec<PlannedRate<'a>> {
        let featured = self.answer.featured();
        let costs = &featured.rate.costs;
        let mut variants = self.answer.ranked.clone();
        variants.retain(|other| {
            let other_costs = &other.rate.costs;
            other.is_viable == featured.is_viable
                && other_costs.is_fair() == costs.is_fair()
                && other_costs.kafka.messages.raw_bytes() == costs.kafka.messages.raw_bytes()
                && other_costs.kafka_cost() == costs.kafka_cost()
        });
        variants.truncate(COLOURS - 1);
        variants
    }

    /// Adds the line of a variant, which has these `costs` at [`Self::rates`].
    pub(crate) fn add(&mut self, variant: PlannedRate, costs: &[CostComparison]) {
        let name = variant.plan.variant.qualify(variant.store_name());
        let mut free_colours = (FIRST_COLOUR..).filter(|colour| *colour != KAFKA_COLOUR);
        let colour = free_colours
            .nth(self.store_lines.len())
            .unwrap_or(FIRST_COLOUR);
        let values = costs.iter().map(|costs| Some(costs.store.cost.high_usd()));
        self.store_lines
            .push(Line::solid(name, colour, values.collect()));
    }

    /// The text of the SVG file.
    pub(crate) fn picture(mut self) -> String {
        let caption = self.caption();
        let mut chart = Chart {
            title: "Monthly cost against throughput".to_owned(),
            x_name: "average messages/s".to_owned(),
            x_scale: Scale::Log,
            y_scale: Scale::Log,
            y_unit: AxisUnit::Dollars,
            is_calculated: true,
            lines: std::mem::take(&mut self.store_lines),
            ..Chart::default()
        };
        for &rate in &self.rates {
            chart.places.push(Place::new(rate.per_second(), &rate));
        }

        let costs = &self.answer.featured().rate.costs;
        let own = costs.store.rate;
        chart.limits.push(Limit {
            name: format!("this topic: {}/s", own.grouped()),
            at: own.per_second(),
            is_vertical: true,
        });
        if costs.is_fair() {
            self.add_kafka(&mut chart);
        }
        chart.picture(&caption)
    }

    fn add_kafka(&self, chart: &mut Chart) {
        let featured = self.answer.featured();
        let costs = &featured.rate.costs;
        if let Some(usd) = costs.kafka.given_usd {
            chart.limits.push(Limit {
                name: format!("the broker: {}", dollars(usd)),
                at: usd,
                is_vertical: false,
            });
        }
        for estimate in costs.kafka_cost().estimates() {
            let cluster = &estimate.cluster;
            let values = self
                .rates
                .iter()
                .map(|&rate| Some(costs.kafka.usd_on(cluster, rate)));
            let name = format!("Kafka, {}, without machines", cluster.name);
            let mut line = Line::solid(name, KAFKA_COLOUR, values.collect());
            line.dash = dash_of(cluster.name);
            chart.lines.push(line);
        }
        for point in break_evens(featured) {
            chart.pins.push(Pin {
                x: point.rate.per_second(),
                y: Some(point.usd),
                label: format!("{}/s", point.rate.grouped()),
                kind: PinKind::BreakEven,
            });
        }
    }

    fn caption(&self) -> Caption {
        let mut notes = self.answer.conditions();
        notes.extend(self.answer.assumptions());
        if self.store_lines.len() < self.answer.ranked.len() {
            notes.push("Some variants are left out; plan them alone to draw them.".to_owned());
        }
        notes.push(format!(
            "Calculated by s3mq {}, for a store that keeps up. The store's line is the high end of its bill.",
            env!("CARGO_PKG_VERSION")
        ));
        Caption {
            setting: vec![self.answer.headline()],
            notes,
        }
    }
}

fn dash_of(cluster: ClusterName) -> Dash {
    match cluster {
        ClusterName::Tuned | ClusterName::Yours => Dash::Solid,
        ClusterName::Default => Dash::Dashed,
    }
}

/// A point at which the line of a cluster crosses that of the store.
struct Intersection {
    rate: Rate,
    usd: f64,
}

fn break_evens(planned: PlannedRate) -> Vec<Intersection> {
    let costs = &planned.rate.costs;
    let mut points = Vec::new();
    for estimate in costs.kafka_cost().estimates() {
        if let Some(crossing) = planned.break_even(&estimate.cluster)
            && let Some(rate) = crossing.high
        {
            let usd = costs.kafka.usd_on(&estimate.cluster, rate);
            points.push(Intersection { rate, usd });
        }
    }
    points
}
