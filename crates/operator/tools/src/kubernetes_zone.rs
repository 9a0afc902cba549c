//! `ringslot kubernetes-zone`: finds the zone of a pod where Kubernetes does not tell it to the pod.
//!
//! The endpoint slices of a service name the zone of each pod. To list them takes a right in one namespace, whereas the labels of a
//! host need a right in the whole cluster. The request is HTTP/1.0, so the answer is not chunked, and ends with the connection.

use crate::terminal::printable_message;
use crate::transport::{TlsOptions, Transport};
use serde_json::Value;
use std::error::Error;
use std::io::{Read, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// How long to wait for a connection, and for each part of the answer.
const PATIENCE: Duration = Duration::from_secs(5);
/// The pause before the next request. A new pod is listed a moment after it has its address.
const PAUSE: Duration = Duration::from_millis(300);
/// Bytes that an answer may have.
const MOST_BYTES: u64 = 32 << 20;

/// The options of the subcommand.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// A service that lists the pod also while it is not ready
    #[arg(long, value_name = "NAME", value_parser = name)]
    service: String,
    /// The name of the pod
    #[arg(long, value_name = "NAME")]
    pod: String,
    /// A directory with the files token, ca.crt and namespace
    #[arg(long, value_name = "DIRECTORY", default_value = "/var/run/secrets/kubernetes.io/serviceaccount")]
    credentials: PathBuf,
    /// For how long to try
    #[arg(long, value_name = "SECONDS", default_value_t = 20)]
    timeout: u32,
}

/// Accepts the names of services and namespaces, which need no escapes in a URL.
fn name(text: &str) -> Result<String, String> {
    let is_name = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    is_name.then(|| text.to_owned()).ok_or_else(|| format!("{text:?} is no name in Kubernetes"))
}

/// Prints the line `availability-zone` for the pod, or nothing if its host has no zone.
pub fn run(options: &Options) -> Result<ExitCode, Box<dyn Error>> {
    let variable = |name| std::env::var(name).map_err(|_| format!("{name} is not set: this is no pod"));
    let (host, port) = (variable("KUBERNETES_SERVICE_HOST")?, variable("KUBERNETES_SERVICE_PORT")?.parse()?);
    let read = |file: &str| {
        let path = options.credentials.join(file);
        std::fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))
    };
    let request = format!(
        "GET /apis/discovery.k8s.io/v1/namespaces/{}/endpointslices?labelSelector=kubernetes.io%2Fservice-name%3D{} HTTP/1.0\r\n\
         Authorization: Bearer {}\r\nAccept: application/json\r\n\r\n",
        name(read("namespace")?.trim())?,
        options.service,
        read("token")?.trim(),
    );
    // The CA of a cluster also signs for its hosts and users, so the certificate has to have the name of the API server.
    let tls =
        TlsOptions { tls: true, cacert: Some(options.credentials.join("ca.crt")), ..TlsOptions::default() };
    let (transport, began) = (tls.transport_to_named_host()?, Instant::now());
    let zone = loop {
        match ask(&transport, &host, port, &request).and_then(|answer| zone_in(&answer, &options.pod)) {
            Ok(zone) => break zone,
            Err(why) if began.elapsed().as_secs() >= options.timeout.into() => {
                return Err(format!("The zone of {} is not known: {why}", options.pod).into());
            }
            Err(_) => std::thread::sleep(PAUSE),
        }
    };
    if let Some(zone) = zone {
        let zone = config::arguments::quote(zone.as_bytes());
        writeln!(std::io::stdout(), "availability-zone {}", String::from_utf8_lossy(&zone))?;
    }
    Ok(ExitCode::SUCCESS)
}

fn ask(transport: &Transport, host: &str, port: u16, request: &str) -> Result<Vec<u8>, Box<dyn Error>> {
    let socket = crate::names::connect(host, port, None)?;
    socket.set_read_timeout(Some(PATIENCE))?;
    socket.set_write_timeout(Some(PATIENCE))?;
    let (mut stream, mut answer) = (transport.begin(socket, host)?, Vec::new());
    stream.write_all(request.as_bytes())?;
    stream.take(MOST_BYTES).read_to_end(&mut answer)?;
    Ok(answer)
}

/// Returns the zone of a pod in an answer of the API server. Fails if that is a refusal, or lacks the pod.
fn zone_in(answer: &[u8], pod: &str) -> Result<Option<String>, Box<dyn Error>> {
    let body = answer.windows(4).position(|bytes| bytes == b"\r\n\r\n").ok_or("the answer is no HTTP")?;
    let list: Value = serde_json::from_slice(&answer[body..])?;
    if let Some(refusal) = list["message"].as_str() {
        return Err(printable_message(refusal).into());
    }
    let slices = list["items"].as_array().into_iter().flatten();
    let mut endpoints = slices.filter_map(|slice| slice["endpoints"].as_array()).flatten();
    // An earlier pod of that name may still be listed, with another zone.
    let is_pod = |it: &&Value| it["targetRef"]["name"] == pod && it["conditions"]["terminating"] != true;
    let endpoint = endpoints.find(is_pod).ok_or("the service does not list the pod")?;
    Ok(endpoint["zone"].as_str().filter(|zone| !zone.is_empty()).map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn zone(body: &str, pod: &str) -> Result<Option<String>, String> {
        zone_in(format!("HTTP/1.0 200 OK\r\nA: b\r\n\r\n{body}").as_bytes(), pod)
            .map_err(|why| why.to_string())
    }

    #[test]
    fn the_zone_is_that_of_the_pod_that_is_not_ending() {
        let list = r#"{"items": [{"endpoints": null}, {"endpoints": [
            {"targetRef": {"name": "p-0"}, "zone": "a", "conditions": {"terminating": true}},
            {"targetRef": {"name": "p-0"}, "zone": "b", "conditions": {"terminating": false}},
            {"targetRef": {"name": "p-1"}}]}]}"#;
        assert_eq!(zone(list, "p-0"), Ok(Some("b".into())));
        assert_eq!(zone(list, "p-1"), Ok(None));
        assert_eq!(zone(list, "p-2"), Err("the service does not list the pod".into()));
        assert_eq!(zone(r#"{"kind": "Status", "message": "forbidden"}"#, "p-0"), Err("forbidden".into()));
        assert!(zone("<html>", "p-0").is_err());
    }
}
