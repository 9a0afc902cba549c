//! The values of caches: replies of an API, parts of web pages, and bytes that do not compress.

use super::document::{Document, fields, json};
use super::objects::product;
use super::{Command, Source, expiring};

/// The utility classes of a style sheet.
const CLASSES: &str = "flex grid block hidden items-center justify-between gap-2 gap-4 p-2 p-4 px-3 py-1 mt-2 mb-4 \
    w-full text-sm text-lg text-gray-600 font-medium rounded-lg border shadow-sm bg-white hover:underline md:flex";

pub fn api_reply(source: &mut Source, _: u64) -> Vec<Command> {
    let results: Document = (0..source.log_normal(2, 60)).map(|_| product(source)).collect();
    let page = fields! {"total": source.log_normal(200, 100_000), "next_cursor": source.token(22)};
    let reply =
        fields! {"results": results, "page": page, "trace_id": source.uuid(), "generated_at": source.date()};
    expiring(&format!("cache:v2:{}", source.hex(32)), json(reply), 1)
}

pub fn html_fragment(source: &mut Source, _: u64) -> Vec<Command> {
    let (length, mut html) = (source.log_normal(2900, 100_000) as usize, String::new());
    while html.len() < length {
        html += &html_block(source);
    }
    expiring(&format!("views/{}/{}-{}", source.hex(32), source.id(), source.recent_s()), html, 1)
}

/// Returns the output of one of the templates of a site.
fn html_block(source: &mut Source) -> String {
    let template = source.below(60);
    // A template always has the same classes.
    let mut style = Source::new(template);
    let [outer, inner] =
        [4, 3].map(|count| (0..count).map(|_| style.one_of(CLASSES)).collect::<Vec<_>>().join(" "));
    let (id, slug) = (source.id(), source.slug());
    let content = match template % 4 {
        0 => format!(
            "<h2 id=\"{slug}\">{}</h2>\n  <p class=\"{inner}\">{}</p>",
            source.title(),
            source.prose(150)
        ),
        1 => format!(
            "<a class=\"{inner}\" href=\"/p/{slug}\" data-product-id=\"{id}\">\n    \
            <img src=\"/images/products/{id}/small.webp\" alt=\"{0}\" loading=\"lazy\" width=\"320\" height=\"240\">\n    \
            <span class=\"product-title\">{0}</span>\n  </a>",
            source.title()
        ),
        2 => {
            let link = |term| {
                format!("    <li class=\"{inner}\"><a href=\"/tags/{term}\" rel=\"tag\">{term}</a></li>\n")
            };
            let links: String = (0..source.log_normal(4, 30)).map(|_| link(source.term())).collect();
            format!("<ul role=\"list\">\n{links}  </ul>")
        }
        _ => format!(
            "<a class=\"{inner}\" href=\"/users/{id}\">{}</a>\n  <time datetime=\"{}\"></time>\n  \
            <blockquote class=\"review-body\">{}</blockquote>",
            source.name(),
            source.date(),
            source.prose(70)
        ),
    };
    format!("<div class=\"{outer}\">\n  {content}\n</div>\n")
}

/// The application has compressed or encrypted this value.
pub fn opaque(source: &mut Source, _: u64) -> Vec<Command> {
    let length = source.log_normal(950, 100_000);
    expiring(&format!("blob:{}", source.hex(32)), source.bytes(length), 1)
}
