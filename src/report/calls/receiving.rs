//! The function `receive` of the example programs, which passes `count` messages to `handle`. It has
//! as many handlers as the bench's consumer, and divides the messages among them in the same way.

use super::library::Code;
use crate::spec::options::Subscribed;
use s3mq_queue::SubscriptionType;

pub(super) struct Receiving {
    /// Whole lines.
    pub(super) imports: Code,
    pub(super) functions: Code,
}

/// The part of `receive` that takes the messages of an open subscription.
struct Handling {
    imports: Code,
    body: Code,
}

/// `consumer` is the expression that prepares the consumer.
pub(super) fn of_consumer(consumer: &Code) -> Receiving {
    let Code { python, rust } = consumer;
    let python = format!(
        "def receive(count):
    with {python} as consumer:
        for message in itertools.islice(consumer, count):
            handle(message)"
    );
    let rust = format!(
        "async fn receive(queue: &Queue, count: usize) -> Result<()> {{
    let mut consumer = {rust}.open().await?;
    for _ in 0..count {{
        handle(&consumer.receive().await?).await;
    }}
    Ok(())
}}"
    );
    Receiving {
        imports: Code::new("import itertools\n", ""),
        functions: Code { python, rust },
    }
}

/// `subscription` is the expression that prepares the consumer.
pub(super) fn of_subscription(subscription: &Code, subscribed: &Subscribed) -> Receiving {
    let handling = if subscribed.receivers == 1 {
        one_handler()
    } else if subscribed.subscription_type == SubscriptionType::KeyShared {
        handlers_by_key(subscribed.receivers, subscribed.receiver_queue_size)
    } else {
        any_free_handler(subscribed.receivers)
    };
    let python = format!(
        "def receive(name, count):
    with {} as subscription:
{}",
        subscription.python, handling.body.python
    );
    let rust = format!(
        "async fn receive(queue: &Queue, name: &str, count: usize) -> Result<()> {{
    let mut subscription = {}.open().await?;
{}
    subscription.close().await?;
    Ok(())
}}",
        subscription.rust, handling.body.rust
    );
    Receiving {
        imports: handling.imports,
        functions: Code { python, rust },
    }
}

fn one_handler() -> Handling {
    let python = "        for message in itertools.islice(subscription, count):
            handle(message)
            message.ack()";
    let rust = "    for _ in 0..count {
        let message = subscription.receive().await?;
        handle(&message).await;
        message.ack();
    }";
    Handling {
        imports: Code::new("import itertools\n", ""),
        body: Code::new(python, rust),
    }
}

const IMPORTS_OF_THREADS: &str =
    "import itertools\nimport threading\nfrom queue import Queue as Inbox\n";

const BY_KEY: &str = "Each key has one handler. Retry inside `handle`: after a nack, queued messages would overtake.";

fn handlers_by_key(handlers: usize, queue_size: usize) -> Handling {
    let python = python_threads(
        &format!("# {BY_KEY}\n        inboxes = [Inbox({queue_size}) for _ in range({handlers})]"),
        "inboxes[hash(message.key) % len(inboxes)]",
    );
    let rust = format!(
        r#"    let mut inboxes = Vec::new();
    let mut handlers = JoinSet::new();
    for _ in 0..{handlers} {{
        let (inbox, mut messages) = mpsc::channel::<Message>({queue_size});
        inboxes.push(inbox);
        handlers.spawn(async move {{
            while let Some(message) = messages.recv().await {{
                handle(&message).await;
                message.ack();
            }}
        }});
    }}
    // {BY_KEY}
    let hasher = std::hash::RandomState::new();
    for _ in 0..count {{
        let message = subscription.receive().await?;
        let hash = std::hash::BuildHasher::hash_one(&hasher, message.key());
        let inbox = &inboxes[hash as usize % inboxes.len()];
        inbox.send(message).await.expect("a handler has panicked");
    }}
    drop(inboxes);
    handlers.join_all().await;"#
    );
    let rust_imports = "use tokio::sync::mpsc;\nuse tokio::task::JoinSet;\n";
    Handling {
        imports: Code::new(IMPORTS_OF_THREADS, rust_imports),
        body: Code { python, rust },
    }
}

fn any_free_handler(handlers: usize) -> Handling {
    let python = python_threads(
        &format!("inboxes = [Inbox(1)] * {handlers}  # All threads share one inbox."),
        "inboxes[0]",
    );
    let rust = format!(
        "    let mut handlers = JoinSet::new();
    for _ in 0..count {{
        if handlers.len() == {handlers} {{
            handlers.join_next().await.transpose().expect(\"a handler has panicked\");
        }}
        let message = subscription.receive().await?;
        handlers.spawn(async move {{
            handle(&message).await;
            message.ack();
        }});
    }}
    handlers.join_all().await;"
    );
    Handling {
        imports: Code::new(IMPORTS_OF_THREADS, "use tokio::task::JoinSet;\n"),
        body: Code { python, rust },
    }
}

/// A thread for each inbox. `inboxes` is the statement that makes them, and `inbox_of_message` the
/// expression that chooses one.
fn python_threads(inboxes: &str, inbox_of_message: &str) -> String {
    format!(
        "        {inboxes}
        threads = [threading.Thread(target=work, args=[inbox], daemon=True) for inbox in inboxes]
        for thread in threads:
            thread.start()
        for message in itertools.islice(subscription, count):
            {inbox_of_message}.put(message)
        for inbox in inboxes:
            inbox.put(None)
        for thread in threads:
            thread.join()

def work(inbox):
    try:
        while (message := inbox.get()) is not None:
            handle(message)
            message.ack()
    except Exception:
        inbox.shutdown(immediate=True)  # The next put then ends the program.
        raise"
    )
}
