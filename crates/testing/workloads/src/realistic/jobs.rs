//! Background jobs: finished ones in the hashes of BullMQ, and waiting ones in the lists of Sidekiq and Celery.

use super::document::Document::{self, List, Null};
use super::document::{Fields, fields, flat, json};
use super::objects::{cart, user};
use super::source::{NOW_S, base64};
use super::{Command, Source, command};

/// Returns the name of a job, and its arguments.
fn task(source: &mut Source) -> (&'static str, Fields) {
    match source.below(10) {
        0 | 1 => (
            "NotifyCustomer",
            fields! {"recipient": user(source), "subject": source.title(), "text": source.prose(140)},
        ),
        2 | 3 => (
            "CallWebhook",
            fields! {"endpoint": source.url(), "delivery": source.uuid(), "hmac": source.hex(64)},
        ),
        4 => (
            "ResizeImage",
            fields! {"file": format!("uploads/{}/{}.jpg", source.hex(16), source.slug()), "owner": source.id()},
        ),
        5 | 6 => ("CapturePayment", fields! {"order": source.uuid(), "lines": cart(source)}),
        _ => (
            source.one_of("IndexProduct SyncAccount WarmCache CloseOrder RateSeller"),
            fields! {"id": source.id()},
        ),
    }
}

/// Returns when the job with this number was added. There are 25 in a second.
fn added_ms(source: &mut Source, number: u64) -> u64 {
    NOW_S * 1000 + number * 40 + source.below(40)
}

pub fn bullmq(source: &mut Source, number: u64) -> Vec<Command> {
    let ((name, data), added) = (task(source), added_ms(source, number));
    let started = added + source.log_normal(150, 100_000);
    let finished = started + source.log_normal(400, 100_000);
    let job = fields! {
        "name": name,
        "data": data,
        "opts": fields! {"attempts": 3 + source.below(3), "backoff": fields! {"delay": 2000, "type": "exponential"}},
        "timestamp": added,
        "delay": 0,
        "priority": 0,
    };
    let result = if source.percent(50) { fields! {"reference": source.uuid()}.into() } else { Null };
    let key = format!("bull:shop:{number}");
    vec![
        command("HSET", &key, flat(job)),
        command("HSET", &key, flat(fields! {"processedOn": started, "ats": 1})),
        command("HSET", &key, flat(fields! {"atm": 1, "returnvalue": result, "finishedOn": finished})),
        command("ZADD", "bull:shop:completed", [finished.to_string(), number.to_string()]),
    ]
}

pub fn sidekiq(source: &mut Source, number: u64) -> Vec<Command> {
    let ((name, arguments), added) = (task(source), added_ms(source, number));
    let queue = source.one_of("default default default mailers urgent");
    let job = fields! {
        "retry": true,
        "queue": queue,
        "args": arguments.into_iter().map(|(_, value)| value).collect::<Document>(),
        "class": format!("{name}Job"),
        "jid": source.hex(24),
        "created_at": added,
        "enqueued_at": added + source.below(3),
    };
    vec![command("LPUSH", &format!("queue:{queue}"), [json(job)])]
}

pub fn celery(source: &mut Source, _: u64) -> Vec<Command> {
    let ((name, arguments), id, producer) = (task(source), source.uuid(), source.below(40));
    let headers = fields! {
        "lang": "py",
        "task": format!("shop.tasks.{name}"),
        "id": id.as_str(),
        "shadow": Null,
        "eta": Null,
        "expires": Null,
        "group": Null,
        "group_index": Null,
        "retries": 0,
        "timelimit": List(vec![Null, Null]),
        "root_id": id.as_str(),
        "parent_id": Null,
        "argsrepr": "()",
        "kwargsrepr": json(arguments.clone()).replace('"', "'").chars().take(1024).collect::<String>(),
        "origin": format!("gen{producer}@app-{}", producer / 8),
        "ignore_result": false,
    };
    let properties = fields! {
        "correlation_id": id,
        "reply_to": Source::new(producer).uuid(),
        "delivery_mode": 2,
        "delivery_info": fields! {"exchange": "", "routing_key": "celery"},
        "priority": 0,
        "body_encoding": "base64",
        "delivery_tag": source.uuid(),
    };
    let workflow = fields! {"callbacks": Null, "errbacks": Null, "chain": Null, "chord": Null};
    let message = fields! {
        "body": base64(List(vec![List(vec![]), arguments.into(), workflow.into()]).json().as_bytes()),
        "content-encoding": "utf-8",
        "content-type": "application/json",
        "headers": headers,
        "properties": properties,
    };
    vec![command("LPUSH", "celery", [json(message)])]
}
