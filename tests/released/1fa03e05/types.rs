//! The types that 1fa03e05 added, as programs use them: their fields, traits and signatures. This only has to compile.
//! If it doesn't, programs of users don't either.

use std::fmt::{Debug, Display};

use s3mq_queue::arrow_array::RecordBatch;
use s3mq_queue::rows::{Guess, Proposal, RowBuilder, RowError, Sample, SchemaError, Stats, Value};
use s3mq_queue::*;

fn has_default<T: Default + Send + Sync + Debug + 'static>() {}
fn is_cloned<T: Clone + Send + Sync + Debug + 'static>() {}
fn is_shown<T: Eq + Display>() {}

fn traits() {
    let _ = [has_default::<Sample>, is_cloned::<Proposal>, is_cloned::<Guess>, is_shown::<Guess>];
}

fn samples() -> Result<(Schema, String, Vec<Guess>), SchemaError> {
    let mut sample = Sample::new();
    let _: [Result<(), RowError>; 2] = [sample.push_json(b"{}"), sample.push(&Value::Null)];
    let Proposal { schema, json, guesses, .. } = sample.propose()?;
    let _: (&String, usize) = (&guesses[0].field, Sample::MAX_FIELDS);
    Ok((schema, json, guesses))
}

fn building(schema: &Schema, batch: &RecordBatch, error: RowError) -> Result<[RecordBatch; 2], RowError> {
    let mut builder = RowBuilder::new(schema);
    let _: ((), usize, bool) = (builder.set_room(1usize), builder.room(), error.is_unknown_field());
    let _: (Vec<String>, Result<(), SchemaError>) = (schema.warnings(), schema.check_settings(schema));
    let _: (Stats, usize) = (Stats::for_columns(schema, |path: &[&str]| true), Stats::DEFAULT_COLUMNS);
    Ok([schema.conform_frame_within(batch, 1usize)?, schema.conform_first_rows(batch, 1usize, 1usize)?])
}

async fn roles(queue: Queue) -> Result<Option<Schema>, Error> {
    let consumer = queue.consumer().rows(true).skip_change_commits(true).open().await?;
    let subscription = queue.subscription("name").rows(true).skip_change_commits(true).open().await?;
    Ok(queue.producer().add_columns(true).open().await?.current_schema())
}
