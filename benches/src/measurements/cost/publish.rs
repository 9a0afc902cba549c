//! How much CPU time does a published message take? Many clients subscribe to one channel, and some publish there.

use crate::options::positive;
use crate::rounds::median;
use crate::servers::{cpu_us_of, setup};
use crate::table::cells;
use crate::{Outcome, programs};
use ringslot_tests::client::Client;
use ringslot_tests::process;
use ringslot_tests::program::Program;
use ringslot_tests::reply::Value;
use ringslot_tests::server::Server;
use std::io::Read;
use std::net::TcpStream;

const TEXT: usize = 100;
/// How many clients publish at the same time.
const PUBLISHERS: [usize; 2] = [1, 20];
/// How many messages a subscriber reads at once.
const READ: usize = 20;
/// Files that the server has open beside its subscribers.
const OTHER_FILES: u64 = 500;

/// CPU time of a message to many subscribers
///
/// The program prints the CPU time of the whole server for each message, of Ringslot and of Redis in turn, and the median of
/// the ratios.
#[derive(clap::Args)]
pub struct Options {
    /// Subscribers of the channel
    #[arg(long, default_value_t = 1000, value_parser = positive)]
    subscribers: usize,
    /// Messages of each round
    #[arg(long, default_value_t = 2000, value_parser = positive)]
    messages: usize,
    /// How often to measure
    #[arg(long, default_value_t = 5, value_parser = positive)]
    rounds: usize,
}

fn subscribe(server: &Server) -> TcpStream {
    let mut stream = TcpStream::connect(("127.0.0.1", server.port())).expect("the server accepts");
    std::io::Write::write_all(&mut stream, b"SUBSCRIBE a\r\n").expect("the server listens");
    let mut confirmation = [0; b"*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n".len()];
    stream.read_exact(&mut confirmation).expect("a confirmation");
    stream
}

/// Returns the server's CPU time for each message, in microseconds.
fn measure(server: &Server, publishers: usize, options: &Options) -> f64 {
    let mut subscribers: Vec<TcpStream> = (0..options.subscribers).map(|_| subscribe(server)).collect();
    let clients: Vec<Client> = (0..publishers).map(|_| server.client()).collect();
    let length = b"*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$100\r\n\r\n".len() + TEXT;
    let exchange = || {
        std::thread::scope(|threads| {
            for mut client in clients {
                threads.spawn(move || {
                    let text = "x".repeat(TEXT);
                    for _ in 0..options.messages / publishers {
                        let receivers = client.call(&["PUBLISH", "a", &text]);
                        assert_eq!(receivers, Value::Integer(options.subscribers as i64));
                    }
                });
            }
            let mut buffer = vec![0; READ * length];
            for _ in 0..options.messages / READ {
                subscribers.iter_mut().for_each(|stream| stream.read_exact(&mut buffer).expect("messages"));
            }
        })
    };
    cpu_us_of(server, exchange).0 / options.messages as f64
}

pub fn run(options: Options) -> Outcome {
    let options = Options { messages: options.messages.next_multiple_of(READ * PUBLISHERS[1]), ..options };
    let _files = process::raise_open_files(options.subscribers as u64 + OTHER_FILES)?;
    let (ours, theirs) = (programs::ringslot()?, programs::reference()?);
    let start = |program: &Program, cores| {
        let clients = options.subscribers as u64 + OTHER_FILES;
        setup(program, cores).with("maxclients", &clients.to_string()).start()
    };
    let servers = [start(&theirs, 1), start(&ours, 1), start(&ours, 2)];
    println!("{ours} beside {theirs}: {} subscribers, messages of {TEXT} bytes\n", options.subscribers);
    println!(
        "| publishers | Redis, us | 1 core, us | ratio | 2 cores, us | ratio |\n|---:|---:|---:|---:|---:|---:|"
    );
    for publishers in PUBLISHERS {
        let round = |_| servers.each_ref().map(|server| measure(server, publishers, &options));
        let rounds: Vec<[f64; 3]> = (0..options.rounds).map(round).collect();
        let column = |at: usize| median(rounds.iter().map(|round| round[at]));
        let ratio = |at: usize| median(rounds.iter().map(|round| round[at] / round[0]));
        let ours = cells([1, 2], |at| format!("{:.0} | **{:.2}**", column(at), ratio(at)));
        println!("| {publishers} | {:.0} | {ours} |", column(0));
    }
    Ok(())
}
