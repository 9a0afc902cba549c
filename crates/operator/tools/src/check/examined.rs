//! What is known of a file, and the report on it.

use super::commands::Commands;
use super::contents::Contents;
use super::damage::{DamageOffsets, locate};
use super::targets::{Target, replication_id};
use crate::key_reader::LONGEST_STRING;
use crate::progress::Progress;
use crate::terminal::printable_message;
use aof::{Check, FileReport, Found, Read, Repair, Survey};
use rdb::Corrupt;
use rdb::file::{END_MARK, Inspector, LeftOut, may_be_end_mark};
use std::error::Error;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// Bytes that are read at once.
const PIECE: usize = 1 << 20;

/// A file that was read.
pub struct Examined {
    pub path: PathBuf,
    /// The damage of the file as a whole.
    pub report: FileReport,
    /// The keys, if the file begins as an RDB file does.
    pub contents: Option<Contents>,
    /// What the commands of the file need of a node.
    commands: Commands,
    /// Where the RDB file is damaged, if it is.
    place: Option<DamageOffsets>,
    /// The replication id, if the file is an append-only file that tells one.
    replication_id: Option<String>,
    /// Whether a manifest names the file.
    is_in_manifest: bool,
}

/// Reads all files of a target. The inner error tells that the manifest cannot be used.
pub fn examine(
    target: &Target,
    progress: &Progress,
) -> Result<Result<Vec<Examined>, String>, Box<dyn Error>> {
    let check = match target {
        Target::File(_) => Check::file(target.name()),
        Target::Journal(_) => match target.manifest()? {
            Ok(manifest) => Check::directory(&manifest),
            Err(why) => return Ok(Err(why)),
        },
    };
    let reports = survey(check, target.directory(), progress)?;
    let is_in_manifest = matches!(target, Target::Journal(_));
    let examined = reports.into_iter().map(|report| {
        let path = match target {
            Target::File(path) => path.clone(),
            Target::Journal(_) => target.directory().join(OsStr::from_bytes(&report.name)),
        };
        examine_file(path, report, is_in_manifest, progress)
    });
    Ok(Ok(examined.collect::<Result<Vec<Examined>, Box<dyn Error>>>()?))
}

/// Looks for damage in files.
fn survey(mut check: Check, directory: &Path, progress: &Progress) -> io::Result<Vec<FileReport>> {
    let bar = progress.bytes("Checking", None);
    let mut open: Option<(PathBuf, File)> = None;
    let mut piece = vec![0; PIECE];
    while let Some(Read { name, offset }) = check.poll_read() {
        let path = directory.join(OsStr::from_bytes(name));
        if !matches!(&open, Some((known, _)) if *known == path) {
            match File::open(&path) {
                Ok(file) => open = Some((path.clone(), file)),
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    check.handle_missing();
                    continue;
                }
                Err(error) => {
                    return Err(io::Error::new(
                        error.kind(),
                        printable_message(format!("{}: {error}", path.display())),
                    ));
                }
            }
        }
        let Some((_, file)) = &open else { continue };
        let length = file.read_at(&mut piece, offset)?;
        check.handle_bytes(&piece[..length]);
        bar.inc(length as u64);
    }
    bar.finish_and_clear();
    Ok(check.finish())
}

/// Tries the commands of a file, and reads its keys if it is or begins with an RDB file.
fn examine_file(
    path: PathBuf,
    mut report: FileReport,
    is_in_manifest: bool,
    progress: &Progress,
) -> Result<Examined, Box<dyn Error>> {
    if let Some(survey) = report.survey.as_mut().filter(|_| !is_in_manifest) {
        accept_end_mark(&path, survey)?;
    }
    let mut examined = Examined {
        path,
        report,
        contents: None,
        commands: Commands::default(),
        place: None,
        replication_id: None,
        is_in_manifest,
    };
    let Some(survey) = &examined.report.survey else { return Ok(examined) };
    if survey.commands > 0 {
        let bar = progress.bytes("Trying commands", Some(survey.valid));
        examined.commands = Commands::read(&examined.path, &bar)?;
        bar.finish_and_clear();
    }
    let mut start = [0; 128];
    let length = File::open(&examined.path)?.read_at(&mut start, 0)?;
    let start = &start[..length];
    let found = survey.damage.as_ref().map(|damage| damage.found);
    let is_broken = matches!(found, Some(Found::Rdb(_) | Found::RdbEnd));
    if survey.rdb == 0 && !is_broken {
        examined.replication_id = replication_id(start);
        return Ok(examined);
    }
    let until = if is_broken { survey.length } else { survey.rdb };
    let left_out = match found {
        Some(Found::Rdb(Corrupt::Lacking(_))) => inspect(&examined.path)?,
        _ => LeftOut::default(),
    };
    let bar = progress.bytes("Reading keys", Some(until));
    let contents = Contents::read(&examined.path, until, left_out, &bar)?;
    bar.finish_and_clear();
    if contents.broken.is_some() {
        examined.place = Some(locate(&examined.path, &contents.left_out)?);
    }
    examined.contents = Some(contents);
    Ok(examined)
}

/// Counts the end mark of a transfer as a part of the RDB file before it. The survey takes it for a damaged command, which it is in an AOF.
fn accept_end_mark(path: &Path, survey: &mut Survey) -> io::Result<()> {
    let rest = survey.length - survey.rdb;
    let is_aof = path.extension().is_some_and(|extension| extension == "aof");
    if survey.rdb > 0 && (1..=END_MARK as u64).contains(&rest) && !is_aof {
        let mut bytes = vec![0; rest as usize];
        File::open(path)?.read_exact_at(&mut bytes, survey.rdb)?;
        if may_be_end_mark(&bytes) {
            (survey.rdb, survey.valid, survey.damage) = (survey.length, survey.length, None);
        }
    }
    Ok(())
}

/// Returns what this server has no type for in a file.
fn inspect(path: &Path) -> io::Result<LeftOut> {
    let mut inspector = Inspector::new(LONGEST_STRING, u64::MAX).leave_out();
    let (mut file, mut piece) = (File::open(path)?, vec![0; PIECE]);
    loop {
        let length = io::Read::read(&mut file, &mut piece)?;
        // Damage is found when the keys are read.
        if length == 0 || inspector.inspect(&piece[..length]).is_err() {
            return Ok(inspector.left_out().cloned().unwrap_or_default());
        }
    }
}

impl Examined {
    /// Returns whether the file is an RDB file alone, or begins with a damaged one.
    pub fn is_rdb(&self) -> bool {
        match (&self.contents, &self.report.survey) {
            (Some(contents), Some(survey)) => !contents.is_whole() || survey.rdb == survey.length,
            _ => false,
        }
    }

    /// Returns whether something is missing or damaged.
    pub fn is_damaged(&self) -> bool {
        let Some(survey) = &self.report.survey else { return true };
        match &self.contents {
            // The survey takes values that this server does not have for damage.
            Some(contents) if !contents.left_out.is_empty() => !contents.is_whole(),
            Some(contents) => !contents.is_whole() || survey.damage.is_some(),
            None => survey.damage.is_some() || self.is_no_snapshot(),
        }
    }

    /// Returns whether a node can apply all commands, as far as that does not depend on the data.
    fn can_be_applied(&self) -> bool {
        self.commands.refused.is_none()
    }

    /// Returns whether a node with default settings loads all that the file has.
    pub fn can_be_loaded(&self) -> bool {
        self.can_be_applied() && self.contents.as_ref().is_none_or(|contents| contents.left_out.is_empty())
    }

    /// Returns whether the name says that the file is a snapshot, and it is not.
    fn is_no_snapshot(&self) -> bool {
        self.contents.is_none() && self.path.extension().is_some_and(|extension| extension == "rdb")
    }

    /// Returns what can be done about a damaged append-only file.
    pub fn repairs(&self) -> Vec<Repair> {
        let is_something = self.report.survey.as_ref().is_some_and(|survey| survey.valid > 0)
            || !self.report.after.is_empty()
            || self.is_in_manifest;
        match is_something && !self.is_rdb() && !self.is_no_snapshot() {
            true => self.report.repairs(),
            // The file may be anything, and cutting it would leave nothing.
            false => Vec::new(),
        }
    }

    /// Returns the lines of the report for the operator.
    pub fn report(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let Some(survey) = &self.report.survey else {
            return vec![format!("{}: MISSING, although the manifest names it", self.path.display())];
        };
        let kind = match &self.contents {
            Some(contents) => self.describe_contents(contents, survey, &mut lines),
            None if self.is_no_snapshot() => "no RDB file".to_owned(),
            None => "append-only file".to_owned(),
        };
        if survey.commands > 0 || self.contents.is_none() {
            let writer = if survey.is_ours { "Ringslot" } else { "Redis, Valkey or Ringslot" };
            lines.push(format!("commands: {}, written by {writer}", survey.commands));
        }
        if let Some(id) = &self.replication_id {
            let offset = survey.offset.map(|offset| format!(", up to offset {offset}"));
            lines.push(format!("replication: id {id}{}", offset.unwrap_or_default()));
        }
        self.commands.describe(&mut lines);
        match self.is_damaged() {
            true => self.describe_damage(survey, &mut lines),
            false if self.can_be_applied() => lines.push("whole".to_owned()),
            false => {}
        }
        let heading = format!("{}: {kind}, {} bytes", self.path.display(), survey.length);
        std::iter::once(heading).chain(lines.iter().map(|line| format!("    {line}"))).collect()
    }

    /// Describes the keys. Returns what kind of file it is.
    fn describe_contents(&self, contents: &Contents, survey: &Survey, lines: &mut Vec<String>) -> String {
        let fact = |name: &str| contents.facts.get(name).map(String::as_str);
        let writer = fact("valkey-ver").map(|version| format!("Valkey {version}"));
        let writer = writer.or_else(|| Some(format!("Redis {}, or a server like it", fact("redis-ver")?)));
        contents.describe(writer.as_deref(), lines);
        let version = contents.header.trim_start_matches(|letter: char| !letter.is_ascii_digit());
        let version = version.trim_start_matches('0');
        match survey.rdb > 0 && survey.rdb < survey.length {
            true => format!("append-only file that begins with an RDB file of version {version}"),
            false => format!("RDB file of version {version}"),
        }
    }

    fn describe_damage(&self, survey: &Survey, lines: &mut Vec<String>) {
        if let Some(contents) = self.contents.as_ref().filter(|contents| !contents.is_whole()) {
            return self.describe_damaged_keys(contents, survey, lines);
        }
        let Some(damage) = &survey.damage else {
            return lines.push("DAMAGED: it does not begin like an RDB file".to_owned());
        };
        let kind = if damage.is_torn { "TORN END" } else { "DAMAGED" };
        lines.push(format!("{kind} at offset {}: there is {}", survey.valid, damage.found));
        lines.push(format!("before: everything is valid ({} commands)", survey.commands));
        let after: u64 = self.report.after.iter().map(|valid| valid.commands).sum();
        lines.push(format!("after: {} bytes, with {after} valid commands", survey.length - survey.valid));
        if damage.is_torn && self.report.is_last {
            lines.push(
                "a server cuts such an end off when it starts: only writes of the last moment are lost"
                    .to_owned(),
            );
        }
        let repairs = self.repairs();
        if repairs.is_empty() {
            lines.push("--repair can do nothing here".to_owned());
        }
        lines.extend(repairs.iter().map(|repair| format!("--repair can {}", self.describe(repair))));
    }

    fn describe_damaged_keys(&self, contents: &Contents, survey: &Survey, lines: &mut Vec<String>) {
        if let (Some(reason), Some(place)) = (contents.broken, self.place) {
            let reason = match reason {
                Corrupt::Truncated => "the file ends too early".to_owned(),
                Corrupt::Checksum => "the checksum is wrong: some byte before it has changed".to_owned(),
                reason => reason.to_string(),
            };
            lines.push(format!("DAMAGED at offset {}: {reason}", place.noticed_at));
            lines.push(format!(
                "before: {} keys can be read, up to offset {}",
                contents.keys(),
                place.good_until
            ));
            lines.push(format!("after: {} bytes, which cannot be read", survey.length - place.good_until));
        }
        let (count, names) = &contents.damaged;
        if *count > 0 {
            lines.push(format!("DAMAGED: {count} keys have values that cannot be read:"));
            lines.extend(names.iter().map(|name| format!("    {name}")));
        }
        lines.push(match contents.keys() {
            0 => "--repair can do nothing here".to_owned(),
            keys => format!("--repair can write the {keys} other keys to a new file"),
        });
    }

    /// Returns what a repair does, as the end of a sentence.
    pub fn describe(&self, repair: &Repair) -> String {
        match repair {
            Repair::Cut { length, lost_bytes, lost_commands } => {
                let later = if self.report.is_last { "" } else { ", and gives up all later files" };
                format!(
                    "cut the file to {length} bytes, which loses {lost_bytes} bytes with {lost_commands} valid commands{later}"
                )
            }
            Repair::Blank { ranges, lost_bytes } => format!(
                "leave out only the damaged parts: {} of them, with {lost_bytes} bytes. Later commands may have relied on them",
                ranges.len()
            ),
        }
    }
}
