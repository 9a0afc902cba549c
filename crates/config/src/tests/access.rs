//! `user` lines, `requirepass` and `rename-command`.

use super::set;
use crate::{secret_arguments, Config, Id, Loader, Sources};
use acl::{Catalog, Entry, Name};
use std::sync::LazyLock;

/// The SHA-256 of "secret".
const HASH: &str = "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b";

struct TwoCommands;

impl Sources for TwoCommands {
    fn read_file(&mut self, _: &[u8]) -> Result<Vec<u8>, String> {
        unreachable!("no file is named")
    }

    fn read_stdin(&mut self) -> Result<Vec<u8>, String> {
        unreachable!("it is not asked for")
    }

    fn catalog(&self) -> &'static Catalog {
        static CATALOG: LazyLock<Catalog> = LazyLock::new(|| {
            Catalog::new(
                ["get", "set"].map(|name| Entry { name, categories: 0, subcommands: 0 }).into(),
                Vec::new(),
            )
        });
        &CATALOG
    }
}

fn load(text: &str) -> Result<Config, String> {
    let mut loader = Loader::default();
    loader.load(text.as_bytes(), &mut TwoCommands).map_err(|error| error.to_string())?;
    loader.finish().map(|(config, _)| config).map_err(|error| error.to_string())
}

fn rewritten(config: &Config, old: &str) -> String {
    String::from_utf8(config.rewrite(old.as_bytes())).expect("UTF-8")
}

fn admits(config: &Config, password: &str) -> bool {
    config.users().log_in(b"default", password.as_bytes()).is_some()
}

#[test]
fn the_default_user_is_read_as_redis_and_valkey_write_it() {
    for rules in ["~* &* +@all", "~* &* alldbs +@all"] {
        assert_eq!(load(&format!("user default on nopass sanitize-payload {rules}")), Ok(Config::default()));
    }
}

#[test]
fn a_password_of_a_user_line_replaces_requirepass_until_that_is_set_again() {
    let hashed = format!("requirepass old\nuser default on #{HASH} ~* &* +@all");
    for text in [&hashed, "user default on >secret allkeys allchannels allcommands\nrequirepass old"] {
        let mut config = load(text).expect("good");
        assert_eq!(
            ["secret", "old", "", HASH].map(|password| admits(&config, password)),
            [true, false, false, false]
        );
        assert_eq!(load(&rewritten(&config, text)).as_ref(), Ok(&config));
        assert!(set(&mut config, &[("requirepass", "old")]).expect("good").contains(Id::Requirepass));
        assert!(admits(&config, "old") && !admits(&config, "secret"));
        let text = rewritten(&config, text);
        assert!(!text.contains("user") && load(&text).as_ref() == Ok(&config), "{text}");
    }
}

#[test]
fn requirepass_holds_beside_a_line_with_nopass_and_is_dropped_by_a_later_nopass() {
    let text = "user default on nopass ~* &* +@all\nrequirepass secret";
    let mut config = load(text).expect("good");
    assert!(admits(&config, "secret") && !admits(&config, "other"));
    let open = config.users().default_user().with_only_password(None);
    config.users_mut().put_default(open);
    assert_eq!(load(&rewritten(&config, text)).expect("good").users(), config.users());
}

#[test]
fn users_are_rewritten_in_their_places_and_read_back_the_same() {
    let text = "user gone on\n# the app\nuser app on >secret \"~it's\" (+get ~a*)\nport 1\nacl-pubsub-default allchannels";
    let mut config = load(text).expect("good");
    assert!(config.users_mut().remove(b"gone"));
    let new = rewritten(&config, text);
    let line = format!("user app on sanitize-payload #{HASH} \"~it's\" &* -@all \"(~a* &* -@all +get)\"");
    assert!(new.starts_with(&format!("\n# the app\n{line}\nport 1\n")), "{new}");
    assert_eq!(load(&new), Ok(config));
}

#[test]
fn wrong_lines_are_refused_without_their_secrets() {
    for (text, why) in [
        ("user a >secret +nosuch", "Error in applying operation '+nosuch': Unknown command"),
        ("user a secret", "Syntax error"),
        ("user a <secret", "does not exist"),
        ("user a (>secret", "Unmatched parenthesis"),
        ("user a on\nuser a >secret", "Duplicate user"),
        ("user a >secret\naclfile users.acl", "not in both"),
        ("requirepass two secret", "wrong number"),
        ("requirepas secret", "Did you mean 'requirepass'"),
        ("rename-command nosuch secret", "No such command"),
        ("rename-command get set", "already exists"),
    ] {
        let error = load(text).expect_err(text);
        assert!(error.contains(why) && !error.contains("secret"), "{error}");
    }
}

#[test]
fn commands_are_renamed_line_by_line() {
    let config =
        load("rename-command GET tmp\nrename-command set get\nrename-command TMP \"\"").expect("good");
    let meanings = ["Get", "set", "tmp"].map(|name| config.renames().meaning(name.as_bytes()));
    assert_eq!(meanings, [Name::Of("set"), Name::Hidden, Name::Plain]);
    assert!(config.renames().is_off("get") && !config.renames().is_off("set"));
}

#[test]
fn acl_cluster_is_refused_without_an_authenticated_bus() {
    assert!(load("acl-cluster yes").expect_err("no cluster").contains("cluster-enabled"));
    let text = "acl-cluster yes\ncluster-enabled yes\n";
    assert!(load(text).expect_err("an open bus").contains("authenticated cluster bus"));
    let mut config = load(&format!("{text}cluster-secret {HASH}")).expect("good");
    assert!(set(&mut config, &[("cluster-secret", "")]).is_err() && config.has_private_bus());
}

#[test]
fn the_secrets_of_a_command_line_are_found() {
    let args = [
        "a.conf",
        "--port",
        "1",
        "--requirepass",
        "--x",
        "--user",
        "a",
        ">b",
        "--masterauth c",
        "--save",
        "",
    ];
    assert_eq!(secret_arguments(&args), [4, 6, 7, 8]);
}
