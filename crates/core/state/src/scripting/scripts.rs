//! The scripts that the node has been given, for all cores.
//!
//! A core compiles a script when it first needs it, and forgets what it has compiled when [`Scripts::flushes`] changes. So a
//! script that one core has loaded runs on every other, and none runs anywhere after SCRIPT FLUSH.

use super::leftovers::Leftovers;
use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The name of a script: its SHA-1 as 40 hexadecimal digits in lower case.
pub type ScriptName = [u8; 40];

/// Bytes of scripts that came with EVAL. Above that all of them are forgotten; those of SCRIPT LOAD stay.
const MOST_EVALUATED: usize = 64 << 20;
/// What a script takes beside its text, here and on the cores. Without this, millions of tiny scripts would be kept.
const OVERHEAD: usize = 512;

/// The scripts of a node.
#[derive(Debug, Default)]
pub struct Scripts {
    /// What scripts and functions have set for later ones.
    pub leftovers: Leftovers,
    kept: Mutex<Kept>,
    flushes: AtomicU64,
    evicted: AtomicU64,
    /// The cores whose script, and those whose function, has run for longer than `busy-reply-threshold`. Each has a bit.
    stuck: [AtomicU64; 2],
}

#[derive(Debug, Default)]
struct Kept {
    /// Each with its text, and whether SCRIPT LOAD has loaded it.
    by_name: HashMap<ScriptName, (Arc<[u8]>, bool)>,
    evaluated_bytes: usize,
    /// The number of the last hold of writes, and the scripts that replicas were told for it.
    told: (u64, HashSet<ScriptName>),
}

impl Scripts {
    /// Nobody panics while holding this lock, so what it guards is whole.
    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps a script. `is_loaded`: SCRIPT LOAD has loaded it, and it stays until SCRIPT FLUSH.
    pub fn add(&self, name: ScriptName, body: &[u8], is_loaded: bool) {
        let mut kept = self.kept();
        let Kept { by_name, evaluated_bytes, .. } = &mut *kept;
        match by_name.get_mut(&name) {
            Some((_, loaded)) if is_loaded && !*loaded => {
                *loaded = true;
                *evaluated_bytes -= body.len() + OVERHEAD;
            }
            Some(_) => {}
            None => {
                by_name.insert(name, (body.into(), is_loaded));
                *evaluated_bytes += if is_loaded { 0 } else { body.len() + OVERHEAD };
            }
        }
        if *evaluated_bytes > MOST_EVALUATED {
            let before = by_name.len();
            by_name.retain(|_, (_, loaded)| *loaded);
            self.evicted.fetch_add((before - by_name.len()) as u64, Ordering::Relaxed);
            *evaluated_bytes = 0;
            self.flushes.fetch_add(1, Ordering::Release);
        }
    }

    /// Returns the text of a script.
    pub fn get(&self, name: &ScriptName) -> Option<Arc<[u8]>> {
        self.kept().by_name.get(name).map(|(body, _)| Arc::clone(body))
    }

    /// Returns scripts that no call with this number has returned, each with whether it is loaded. These come first, and all have
    /// `most` bytes at most.
    pub(crate) fn take_untold(&self, hold: u64, mut most: usize) -> Vec<(Arc<[u8]>, bool)> {
        let Kept { by_name, told, .. } = &mut *self.kept();
        if told.0 != hold {
            *told = (hold, HashSet::new());
        }
        let mut untold: Vec<_> = by_name.iter().filter(|(name, _)| told.1.insert(**name)).collect();
        untold.sort_unstable_by_key(|(name, (_, is_loaded))| (!is_loaded, *name));
        let fits = |(body, _): &(Arc<[u8]>, bool)| {
            most.checked_sub(body.len() + OVERHEAD).map(|left| most = left).is_some()
        };
        untold.into_iter().map(|(_, script)| script.clone()).filter(fits).collect()
    }

    /// Returns how many scripts there are, and how many bytes they have.
    pub fn size(&self) -> (usize, usize) {
        let kept = self.kept();
        (kept.by_name.len(), kept.by_name.values().map(|(body, _)| body.len()).sum())
    }

    /// Returns how many scripts of EVAL were forgotten because they were too many.
    pub fn evicted(&self) -> u64 {
        self.evicted.load(Ordering::Relaxed)
    }

    /// Sets that number to zero (CONFIG RESETSTAT).
    pub fn reset_evicted(&self) {
        self.evicted.store(0, Ordering::Relaxed);
    }

    /// Forgets all scripts, and their settings of `cjson`.
    pub fn flush(&self) {
        self.leftovers.reset_json(false);
        *self.kept() = Kept::default();
        self.flushes.fetch_add(1, Ordering::Release);
    }

    /// Changes whenever scripts are forgotten.
    pub fn flushes(&self) -> u64 {
        self.flushes.load(Ordering::Acquire)
    }

    /// Notes that the script or function of a core has run for longer than `busy-reply-threshold`.
    pub fn set_stuck(&self, core: u8, is_function: bool) {
        self.stuck[usize::from(is_function)].fetch_or(1 << core, Ordering::Release);
    }

    /// Notes that the script or function of a core has ended.
    pub fn clear_stuck(&self, core: u8) {
        for cores in &self.stuck {
            cores.fetch_and(!(1 << core), Ordering::Release);
        }
    }

    /// Returns nothing unless a script or function is stuck on some core, and then whether it is a function.
    #[inline]
    pub fn stuck(&self) -> Option<bool> {
        self.stuck.iter().position(|cores| cores.load(Ordering::Acquire) != 0).map(|kind| kind == 1)
    }
}

/// Reads the name of a script as clients send it.
pub fn script_name(text: &[u8]) -> Option<ScriptName> {
    let name: ScriptName = text.try_into().ok()?;
    name.iter().all(u8::is_ascii_hexdigit).then(|| name.map(|digit| digit.to_ascii_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_of_eval_go_when_they_are_too_many() {
        let scripts = Scripts::default();
        let name = |number: u8| script_name(format!("{number:040}").as_bytes()).expect("digits");
        scripts.add(name(1), b"return 1", true);
        scripts.add(name(2), b"return 2", false);
        let flushes = scripts.flushes();
        scripts.add(name(3), &vec![b' '; MOST_EVALUATED], false);
        assert!(scripts.flushes() > flushes && scripts.get(&name(2)).is_none());
        assert_eq!(scripts.get(&name(1)).as_deref(), Some(&b"return 1"[..]));
        assert_eq!(scripts.evicted(), 2);
        scripts.flush();
        assert_eq!(scripts.size(), (0, 0));
    }

    #[test]
    fn tiny_scripts_of_eval_do_not_become_millions() {
        let scripts = Scripts::default();
        for number in 0..200_000 {
            scripts.add(script_name(format!("{number:040}").as_bytes()).expect("digits"), b"return 1", false);
        }
        assert!(scripts.size().0 <= MOST_EVALUATED / OVERHEAD);
    }

    #[test]
    fn names_are_hexadecimal_in_any_case() {
        let name = script_name(&[b'A'; 40]);
        assert_eq!(name, Some([b'a'; 40]));
        assert_eq!((script_name(&[b'g'; 40]), script_name(b"a")), (None, None));
    }
}
