//! Tests the files of deploy/ without a container engine. The image's entry point runs with another program instead of
//! `ringslot`, and the systemd unit is read as a text. The programs in tests/deploy run the packages, the compose file,
//! the Helm chart, and Prometheus with our rules and dashboard. `make test-packages` has the real systemd and Podman.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use ringslot_tests::certificates::Authority;
use ringslot_tests::namespaces::{in_own_network, unshare};
use ringslot_tests::needs::{installed, path_with_redis_tools};
use ringslot_tests::program::Program;
use ringslot_tests::s3::{S3, rclone_folder};
use ringslot_tests::scripts::python;
use ringslot_tests::server::TempDir;

fn source(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(file)
}

/// Returns the arguments that `ringslot` gets when the container is started with these.
fn given(arguments: &[&str]) -> String {
    let dir = TempDir::new("entrypoint");
    // Root would change the owner of /data.
    for (name, script) in [("ringslot", "#!/bin/sh\necho \"$@\"\n"), ("id", "#!/bin/sh\necho 999\n")] {
        let program = dir.path().join(name);
        fs::write(&program, script).expect("our own directory");
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("our own file");
    }
    let output = Command::new("sh")
        .arg(source("deploy/entrypoint.sh"))
        .args(arguments)
        .env("PATH", format!("{}:/usr/bin:/bin", dir.path().display()))
        .output()
        .expect("there is a shell");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text").trim_end().to_owned()
}

#[test]
fn options_of_a_container_are_added_to_its_configuration() {
    let file = "/etc/ringslot/ringslot.conf";
    assert_eq!(given(&[]), file);
    assert_eq!(given(&["--requirepass", "secret"]), format!("{file} --requirepass secret"));
    for as_it_is in ["doctor", "-v", "--help", "-", "/my.conf"] {
        assert_eq!(given(&[as_it_is]), as_it_is);
    }
}

#[test]
fn systemd_waits_for_a_load_and_a_last_snapshot_of_any_length() {
    let unit = fs::read_to_string(source("deploy/ringslot.service")).expect("the unit");
    for line in ["TimeoutStartSec=infinity", "TimeoutStopSec=infinity"] {
        assert!(unit.lines().any(|one| one == line), "{line}");
    }
}

#[test]
fn the_unit_keeps_sockets_has_a_place_for_logs_and_pauses_between_starts() {
    let unit = fs::read_to_string(source("deploy/ringslot.service")).expect("the unit");
    for line in ["RuntimeDirectoryPreserve=yes", "LogsDirectory=ringslot", "RestartSec=5"] {
        assert!(unit.lines().any(|one| one == line), "{line}");
    }
}

#[test]
fn the_image_finds_the_lines_that_it_changes() {
    let text = fs::read_to_string(source("config/ringslot.conf")).expect("the annotated configuration");
    let dockerfile = fs::read_to_string(source("deploy/Dockerfile")).expect("the image's recipe");
    for (line, pattern) in [("protected-mode yes", "s/^protected-mode yes$/"), ("dir .", r"s|^dir \.$|")] {
        assert!(dockerfile.contains(pattern), "{pattern}");
        assert!(text.lines().any(|one| one == line), "{line}");
    }
}

/// Runs a program of tests/deploy as the first process of new namespaces, so that all its processes end with it.
fn run_isolated(program: &str) {
    run_by(unshare().arg("--net").env("PATH", path_with_redis_tools()), program);
}

/// Does the same with a call of `unshare` that has its network and its environment.
fn run_by(unshare: &mut Command, program: &str) {
    let output = unshare
        .args(["--mount", "--pid", "--kill-child", "--mount-proc"])
        .arg(python())
        .arg(source("tests/deploy").join(program))
        .arg(Program::subject().path)
        .output()
        .expect("util-linux is installed");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success() && text.contains("passed"), "{text}");
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn the_tarball_and_the_debian_package_each_run_a_cluster() {
    run_isolated("packages.py");
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn the_entry_point_takes_the_commands_of_the_image_of_redis() {
    run_isolated("entrypoint.py");
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_service_starts_with_its_data_or_says_why_not() {
    run_isolated("service.py");
}

#[test]
#[ignore = "needs HAProxy: make test-all"]
fn the_set_ups_of_init_and_the_recipe_for_one_address_run_on_hosts() {
    run_isolated("set_ups.py");
}

#[test]
#[ignore = "needs HAProxy: make test-all"]
fn the_manual_leads_from_one_shard_to_several_and_back_under_writes() {
    run_isolated("growing.py");
}

#[test]
#[ignore = "needs HAProxy: make test-all"]
fn the_manual_adds_a_cache_exchanges_hosts_and_promotes_a_standby() {
    run_isolated("changing.py");
}

#[test]
#[ignore = "needs HAProxy: make test-all"]
fn the_manual_rotates_passwords_secrets_and_certificates() {
    run_isolated("rotating.py");
}

#[test]
#[ignore = "needs Redis, helm and Prometheus: make test-all"]
fn every_configuration_of_the_manual_is_started() {
    for program in ["prometheus", "promtool"] {
        installed(program);
    }
    run_isolated("configurations.py");
}

#[test]
#[ignore = "needs Prometheus: make test-all"]
fn prometheus_scrapes_a_cluster_and_our_dashboard_and_rules_have_data() {
    for program in ["prometheus", "promtool", "prometheus-redis-exporter"] {
        installed(program);
    }
    run_isolated("monitoring.py");
}

#[test]
#[ignore = "needs SeaweedFS, rclone, helm and Prometheus: make test-all"]
fn the_timer_and_the_cron_job_keep_backups_in_s3() {
    in_own_network(|| {
        let (s3, authority) = (S3::start(), Authority::new("backups"));
        let own = authority.issue("node");
        let files = format!("{}:{}:{}", authority.cert_file, own.cert_file, own.key_file);
        let path = format!("{}:{}", rclone_folder().display(), path_with_redis_tools().to_string_lossy());
        // A further user namespace would have no rights in this network.
        let mut unshare = Command::new(installed("unshare"));
        run_by(unshare.envs(s3.environment()).env("PATH", path).env("TLS_FILES", files), "backups.py");
    });
}

#[test]
#[ignore = "needs Valkey, BullMQ, HAProxy, SeaweedFS and rclone: make test-all"]
fn the_manual_leads_from_sentinel_to_production_and_a_restored_backup() {
    in_own_network(|| {
        let s3 = S3::start();
        let path = format!("{}:{}", rclone_folder().display(), path_with_redis_tools().to_string_lossy());
        run_by(Command::new(installed("unshare")).envs(s3.environment()).env("PATH", path), "production.py");
    });
}

/// These tests need helm, which `make test-peers` installs.
mod peers {
    use super::run_isolated;

    #[test]
    #[ignore = "needs helm: make test-all"]
    fn the_compose_file_forms_a_cluster_under_our_seccomp_profile() {
        run_isolated("compose.py");
    }

    #[test]
    #[ignore = "needs helm: make test-all"]
    fn the_chart_passes_lint_and_refuses_wrong_values() {
        run_isolated("chart_values.py");
    }
}
