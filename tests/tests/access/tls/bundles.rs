//! Files of CAs with roots and intermediate CAs in them, and the limits that these have.

use super::{lines_with, served};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, GeneralSubtree,
    IsCa, KeyUsagePurpose, NameConstraints, SanType, date_time_ymd,
};
use ringslot_tests::certificates::{Authority, Certificate};
use ringslot_tests::server::{Setup, free_port};
use std::fs;

fn text(authority: &Authority) -> String {
    fs::read_to_string(&authority.cert_file).expect("its own file")
}

fn permit(params: &mut CertificateParams, subtree: GeneralSubtree) {
    params.name_constraints =
        Some(NameConstraints { permitted_subtrees: vec![subtree], excluded_subtrees: vec![] });
}

#[test]
fn the_intermediate_ca_of_the_ca_file_is_sent_with_a_certificate() {
    let root = Authority::new("root");
    let middle = Authority::with("middle", Some(&root), |_| {});
    let setup = Setup::subject(1).tls(&root).certified(&root, &middle.issue("node"));
    let server =
        setup.with("tls-ca-cert-file", &root.write("both.crt", &(text(&middle) + &text(&root)))).start();
    served(server.port(), &root.trusted_by(Some(&root.issue("client"))))
        .expect("the client needs only the root");
}

#[test]
fn an_indented_ca_is_not_trusted_and_is_warned_of() {
    let (ca, indented) = (Authority::new("ca"), Authority::new("indented"));
    let bundle = format!("{}  {}", text(&ca), text(&indented).replace('\n', "\n  "));
    let server =
        Setup::subject(1).tls(&ca).with("tls-ca-cert-file", &ca.write("bundle.crt", &bundle)).start();
    server.await_log("has an indented certificate");
    let is_served = |by: &Authority| served(server.port(), &ca.trusted_by(Some(&by.issue("client")))).is_ok();
    assert_eq!([&ca, &indented].map(is_served), [true, false]);
}

#[test]
fn the_limits_of_each_ca_in_the_file_hold() {
    let ca = Authority::new("ca");
    let server = Setup::subject(1).tls(&ca).start();
    let mut admin = server.client();
    type Limit = fn(&mut CertificateParams);
    let limits: [(&str, Limit, bool); 10] = [
        ("none", |_| {}, true),
        ("other hosts", |it| permit(it, GeneralSubtree::DnsName("other.example".into())), false),
        ("other mail", |it| permit(it, GeneralSubtree::Rfc822Name("other.example".into())), false),
        ("mail with a dot", |it| permit(it, GeneralSubtree::Rfc822Name("shop.example.".into())), false),
        ("its mail", |it| permit(it, GeneralSubtree::Rfc822Name("shop.example".into())), true),
        (
            "any directory name",
            |it| permit(it, GeneralSubtree::DirectoryName(DistinguishedName::new())),
            true,
        ),
        ("servers", |it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth], false),
        ("path length", |it| it.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)), false),
        ("no signing", |it| it.key_usages = vec![KeyUsagePurpose::CrlSign], false),
        ("expired", |it| it.not_after = date_time_ymd(2020, 1, 1), false),
    ];
    // The highest CA of the file is a root, or an intermediate CA whose root is missing.
    for above in [None, Some(&Authority::new("missing"))] {
        for (name, limit, is_served) in limits {
            let top = Authority::with("top", above, limit);
            let middle = Authority::with("middle", Some(&top), |_| {});
            let client = middle.issue_with("client", |it| {
                it.distinguished_name.push(DnType::OrganizationName, "shop");
                it.subject_alt_names.push(SanType::Rfc822Name("app@shop.example".try_into().expect("ASCII")));
            });
            // These are what `cat` makes of files from Windows, and of one without a last line end.
            let bundle = format!("\u{feff}{}{}\u{feff}{}", text(&ca).trim(), text(&middle), text(&top));
            admin.call(&["CONFIG", "SET", "tls-ca-cert-file", &ca.write("bundle.crt", &bundle)]).ok();
            assert_eq!(served(server.port(), &ca.trusted_by(Some(&client))).is_ok(), is_served, "{name}");
        }
    }
}

#[test]
fn a_certificate_that_other_nodes_will_refuse_is_warned_of() {
    let (ca, foreign) = (Authority::new("ca"), Authority::new("foreign"));
    let only = |usage| ca.issue_with("node", |it| it.extended_key_usages = vec![usage]);
    let setup = Setup::subject(1).certified(&ca, &only(ExtendedKeyUsagePurpose::ServerAuth));
    let server = setup.with("tls-port", &free_port().to_string()).start();
    server.await_log("Ready to accept connections tls");
    assert_eq!(lines_with(&server, "The certificate in"), 0, "it is good for a node without links");
    let mut admin = server.client();
    admin.call(&["CONFIG", "SET", "tls-replication", "yes"]).ok();
    server.await_log("tls-cert-file is not meant for a client (clientAuth)");
    for (Certificate { cert_file, key_file }, warning) in [
        (only(ExtendedKeyUsagePurpose::ClientAuth), "tls-cert-file is not meant for a server (serverAuth)"),
        (foreign.issue("node"), "will refuse the certificate in tls-cert-file as that of a client"),
    ] {
        admin.call(&["CONFIG", "SET", "tls-cert-file", &cert_file, "tls-key-file", &key_file]).ok();
        server.await_log(warning);
    }
}
