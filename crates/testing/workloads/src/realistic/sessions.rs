//! Sessions, with the keys and formats of Django, phpredis and express-session.

use super::document::{Document, Fields, fields, json};
use super::objects::{cart, user};
use super::source::DAY_S;
use super::{Command, Source, expiring};

/// Returns what an application adds to the fields of its framework. Many sessions have nothing of it.
fn of_application(source: &mut Source) -> Fields {
    let mut state = Fields::new();
    if source.percent(25) {
        state.extend(fields! {"cart": cart(source)});
    }
    if source.percent(35) {
        state.extend(fields! {"came_from": source.url()});
    }
    if source.percent(20) {
        let length = 100 + source.below(220);
        state.extend(fields! {"oauth_token": source.token(length), "oauth_renewed": source.recent_s()});
    }
    state
}

pub fn django(source: &mut Source, _: u64) -> Vec<Command> {
    let mut session = fields! {
        "_auth_user_id": source.id().to_string(),
        "_auth_user_backend": "django.contrib.auth.backends.ModelBackend",
        "_auth_user_hash": source.hex(64),
    };
    session.extend(of_application(source));
    let key = format!(":1:django.contrib.sessions.cache{}", source.token(32).to_lowercase());
    expiring(&key, Document::from(session).pickle(), 14)
}

pub fn php(source: &mut Source, _: u64) -> Vec<Command> {
    let mut session = fields! {
        "form_token": source.hex(64),
        "remote_addr": source.ip(),
        "last_request": source.recent_s(),
        "previous_url": format!("/p/{}", source.slug()),
    };
    if source.percent(60) {
        session.extend(fields! {"customer": user(source)});
    }
    session.extend(of_application(source));
    let value: String = session.iter().map(|(name, value)| format!("{name}|{}", value.php())).collect();
    expiring(&format!("PHPREDIS_SESSION:{}", source.hex(32)), value, 1)
}

pub fn express(source: &mut Source, _: u64) -> Vec<Command> {
    let cookie = fields! {"originalMaxAge": DAY_S * 1000, "expires": source.date(), "secure": true, "httpOnly": true, "path": "/"};
    let mut session = fields! {"cookie": cookie, "csrfSecret": source.token(24)};
    if source.percent(60) {
        session.extend(fields! {"passport": fields! {"user": user(source)}});
    }
    session.extend(of_application(source));
    expiring(&format!("sess:{}", source.token(32)), json(session), 1)
}
