// Calls the functions of a printed Rust program with a workload. This text replaces the program's
// `handle` and `main`.

fn setting(name: &str) -> u64 {
    let text = std::env::var(format!("DRIVER_{name}")).unwrap();
    text.parse().unwrap()
}

fn now_us() -> u64 {
    std::time::UNIX_EPOCH.elapsed().unwrap().as_micros() as u64
}

async fn sleep_until(offset_us: u64) {
    let left_us = (setting("START_US") + offset_us).saturating_sub(now_us());
    tokio::time::sleep(Duration::from_micros(left_us)).await;
}

async fn handle(message: &Message) {
    let due_us = str::from_utf8(message.data()).unwrap().trim_end();
    println!("handled {due_us} {}", now_us());
    if setting("WORK_US") > 0 {
        tokio::time::sleep(Duration::from_micros(setting("WORK_US"))).await;
    }
}

/// Counts the requests after the warm-up, and before anything closes.
async fn count_requests(queue: Queue) {
    let begin = setting("WARMUP_SECONDS");
    let end = setting("SECONDS") - 1;
    sleep_until(begin * 1_000_000).await;
    let before = queue.requests().total();
    sleep_until(end * 1_000_000).await;
    let sent = queue.requests().total() - before;
    println!("requests {}", sent as f64 / (end - begin) as f64);
}

async fn produce(queue: &Queue, count: u64) -> Result<()> {
    let producer = open_producer(queue).await?;
    let width = setting("MESSAGE_BYTES") as usize;
    for number in (setting("NUMBER") - 1..count).step_by(setting("PRODUCERS") as usize) {
        let offset_us = number * 1_000_000 / setting("RATE");
        sleep_until(offset_us).await;
        let due_us = setting("START_US") + offset_us;
        let key = (number % setting("KEYS")).to_string();
        producer.send_keyed(&key, format!("{due_us:<width$}")).await?;
    }
    producer.close().await
}

#[tokio::main]
async fn main() -> Result<()> {
    let queue = open_queue().await?;
    let counting = tokio::spawn(count_requests(queue.clone()));
    let messages = setting("RATE") * setting("SECONDS");
    if setting("NUMBER") > 0 {
        produce(&queue, messages).await?;
    } else {
        receive(&queue, /* name */ messages as usize).await?;
    }
    counting.await.unwrap();
    Ok(())
}
