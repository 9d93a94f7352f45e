//! A first queue in Rust. It needs the variables of a store, such as `s3mq serve` prints:
//! `cargo run --release --example quickstart`.

use s3mq_queue::{Error, Queue};

#[tokio::main]
async fn main() -> Result<(), Error> {
    let queue = Queue::open("orders").await?; // or s3://my-bucket/orders
    let producer = queue.producer().open().await?;
    producer.send_keyed("ann", "paid").await?;
    producer.close().await?; // returns once everything is committed

    let mut billing = queue.subscription("billing").open().await?;
    let message = billing.receive().await?;
    println!("{}", String::from_utf8_lossy(message.data()));
    message.ack();
    billing.close().await
}
