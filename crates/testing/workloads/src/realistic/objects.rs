//! The users and products of a shop, as hashes and as JSON documents. The other data sets embed them.

use super::document::{Document, Fields, fields, flat, json};
use super::{Command, Source, command};

/// Returns what identifies a user.
pub fn user(source: &mut Source) -> Fields {
    let name = format!("{} {}", source.name(), source.name());
    let mail = source.mail(&name);
    fields! {"id": source.id(), "name": name, "email": mail, "language": source.one_of("en en en en es de pt fr zh")}
}

/// Returns the lines of a shopping cart.
pub fn cart(source: &mut Source) -> Document {
    let lines = 0..source.log_normal(2, 15);
    lines
        .map(
            |_| fields! {"product": source.slug(), "count": source.log_normal(1, 10), "cents": price(source)},
        )
        .collect()
}

fn price(source: &mut Source) -> u64 {
    source.log_normal(2500, 200_000)
}

/// Returns a product as an API shows it.
pub fn product(source: &mut Source) -> Fields {
    let (id, slug) = (source.id(), source.slug());
    let mut product = fields! {
        "id": id,
        "slug": slug.as_str(),
        "title": source.title(),
        "status": source.one_of("published published published published draft archived"),
        "category": source.term(),
        "tags": (0..source.log_normal(3, 20)).map(|_| source.term()).collect::<Document>(),
        "price": fields! {"amount": price(source), "currency": source.one_of("USD USD EUR GBP"), "tax_included": source.percent(60)},
        "inventory": fields! {"available": source.log_normal(25, 5000), "backorders_allowed": source.percent(20)},
        "seller": fields! {"id": source.id(), "display_name": source.name(), "verified": source.percent(80)},
        "image": fields! {
            "url": format!("https://images.shop.example/products/{}.jpg", source.hex(32)),
            "content_type": "image/jpeg",
            "width": 400 * (1 + source.below(4)),
            "height": 300 * (1 + source.below(4)),
        },
        "links": fields! {"self": format!("https://api.shop.example/v2/products/{id}"), "web": format!("https://www.shop.example/p/{slug}")},
        "review_count": source.log_normal(8, 9000) - 1,
        "created_at": source.date(),
        "updated_at": source.date(),
    };
    if source.percent(70) {
        product.extend(fields! {"summary": source.prose(90)});
    }
    if source.percent(30) {
        product.extend(fields! {"manufacturer_url": source.url(), "barcode": source.below(10_u64.pow(13))});
    }
    product
}

pub fn document(source: &mut Source, number: u64) -> Vec<Command> {
    vec![command("JSON.SET", &format!("catalog:{number}"), ["$".into(), json(product(source))])]
}

/// No value of this hash has more than 64 bytes, the usual limit of a listpack.
pub fn short_hash(source: &mut Source, number: u64) -> Vec<Command> {
    let mut account = user(source);
    account.extend(fields! {
        "role": source.one_of("customer customer customer seller staff"),
        "signed_up_at": source.date(),
        "last_login": source.recent_s(),
        "last_ip": source.ip(),
        "orders": source.log_normal(6, 2000),
        "newsletter": source.percent(40),
    });
    if source.percent(35) {
        account.extend(fields! {"billing_id": source.uuid()});
    }
    vec![command("HSET", &format!("account:{number}"), flat(account))]
}

/// Nearly each of these hashes has a value of more than 64 bytes.
pub fn long_hash(source: &mut Source, number: u64) -> Vec<Command> {
    let listing = fields! {
        "slug": source.slug(),
        "title": source.title(),
        "description": format!("{}. {}", source.title(), source.prose(170)),
        "website": source.url(),
        "category": source.term(),
        "cents": price(source),
        "available": source.log_normal(25, 5000),
        "updated_at": source.date(),
    };
    vec![command("HSET", &format!("listing:{number}"), flat(listing))]
}
