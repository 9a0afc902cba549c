//! Makes random commands on geographic positions.
//!
//! The keys are their own, so that they never get sorted sets with other scores. Most positions are within a few
//! hundred kilometres, so that searches find some and not all. Some are at the edges of the valid range.

use super::{Args, Generator};
use crate::compare::Mask;

pub(super) const MAPS: &[&str] = &["g1", "g2", "{t}g1", "{t}g2"];
/// The keys under which searches store their results. They are not searched, because stored distances are not
/// positions.
const FOUND: &[&str] = &["gd1", "{t}gd1", "{t}gd2"];
const UNITS: &[&str] = &["m", "km", "km", "km", "KM", "ft", "mi", "x", ""];
const LONGITUDES: &[&str] = &["180", "-180", "179.999999", "0", "-0.0", "181", "x", "", "nan", "1e1"];
const LATITUDES: &[&str] = &["85.05112878", "-85.05112878", "85", "0", "86", "-90", "x", "", "inf"];

impl Generator {
    /// Returns a command. `other` is a key that strings use.
    pub(super) fn geo_command(&mut self, other: Vec<u8>) -> (Args, Mask) {
        let key = self.one_of(MAPS);
        let args = match self.random.below(40) {
            0..=11 => self.geoadd(key),
            12..=14 => {
                let mut args = vec![b"GEODIST".to_vec(), key, self.place(), self.place()];
                if self.random.one_in(2) {
                    args.push(self.one_of(UNITS));
                }
                args
            }
            15..=18 => {
                let mut args = vec![self.one_of(&["GEOPOS", "GEOHASH"]), key];
                for _ in 0..self.random.below(5) {
                    args.push(self.place());
                }
                args
            }
            19..=25 => self.geosearch(vec![b"GEOSEARCH".to_vec(), key]),
            26..=28 => {
                let to = self.found_key(&key);
                let mut args = self.geosearch(vec![b"GEOSEARCHSTORE".to_vec(), to, key]);
                if self.random.one_in(3) {
                    args.push(b"STOREDIST".to_vec());
                }
                args
            }
            29..=35 => self.georadius(key),
            36 => vec![b"ZREM".to_vec(), key, self.place(), self.place()],
            37 => {
                vec![
                    b"ZRANGE".to_vec(),
                    self.one_of(FOUND),
                    b"0".to_vec(),
                    b"-1".to_vec(),
                    b"WITHSCORES".to_vec(),
                ]
            }
            38 => vec![self.one_of(&["DEL", "TYPE", "ZCARD", "EXISTS", "GET"]), key],
            _ => match self.random.below(3) {
                0 => vec![b"GEOPOS".to_vec(), other, b"p1".to_vec()],
                1 => self.geosearch(vec![b"GEOSEARCH".to_vec(), other]),
                _ => vec![
                    b"GEOADD".to_vec(),
                    other,
                    b"XX".to_vec(),
                    b"1".to_vec(),
                    b"1".to_vec(),
                    b"p1".to_vec(),
                ],
            },
        };
        (args, Mask::Exact)
    }

    pub(super) fn found_key(&mut self, key: &[u8]) -> Vec<u8> {
        match self.cluster && !self.random.one_in(8) {
            true if key.starts_with(b"{t}") => self.one_of(&["{t}gd1", "{t}gd2"]),
            true => key.to_vec(),
            false => self.one_of(FOUND),
        }
    }

    fn place(&mut self) -> Vec<u8> {
        match self.random.below(20) {
            0 => self.one_of(&["", "nowhere", "1", "-17"]),
            _ => format!("p{}", self.random.below(40)).into_bytes(),
        }
    }

    pub(super) fn push_position(&mut self, args: &mut Args) {
        if self.random.one_in(20) {
            args.extend([self.one_of(LONGITUDES), self.one_of(LATITUDES)]);
            return;
        }
        // The position is near 12° east and 42° north, or near the antimeridian, with a precision of some metres.
        let (east, north) = if self.random.one_in(8) { (178.0, -10.0) } else { (10.0, 40.0) };
        let longitude = east + self.random.below(4_000_000) as f64 / 1e6;
        let latitude = north + self.random.below(4_000_000) as f64 / 1e6;
        let longitude = if longitude > 180.0 { longitude - 360.0 } else { longitude };
        args.extend([format!("{longitude:.6}").into_bytes(), format!("{latitude:.6}").into_bytes()]);
    }

    pub(super) fn geoadd(&mut self, key: Vec<u8>) -> Args {
        let mut args = vec![b"GEOADD".to_vec(), key];
        while self.random.one_in(5) {
            args.push(self.one_of(&["NX", "XX", "CH", "ch"]));
        }
        let count = if self.random.one_in(10) { self.random.below(60) } else { 1 + self.random.below(4) };
        for _ in 0..count {
            self.push_position(&mut args);
            args.push(self.place());
        }
        args
    }

    fn distance(&mut self) -> Vec<u8> {
        match self.random.below(12) {
            0 => self.one_of(&["0", "-1", "x", "", "1e5", "nan", "20000"]),
            1 => format!("{}.{}", self.random.below(300), self.random.below(1000)).into_bytes(),
            _ => self.random.below(400).to_string().into_bytes(),
        }
    }

    fn geosearch(&mut self, mut args: Args) -> Args {
        let stores = args[0].ends_with(b"STORE");
        let mut from = Args::new();
        if self.random.one_in(2) {
            from.extend([b"FROMMEMBER".to_vec(), self.place()]);
        } else {
            from.push(b"FROMLONLAT".to_vec());
            self.push_position(&mut from);
        }
        let by = if self.random.one_in(2) {
            vec![b"BYRADIUS".to_vec(), self.distance(), self.one_of(UNITS)]
        } else {
            vec![b"BYBOX".to_vec(), self.distance(), self.distance(), self.one_of(UNITS)]
        };
        let mut options = vec![from, by];
        if self.random.one_in(30) {
            options.push(vec![self.one_of(&["BYRADIUS", "FROMMEMBER", "STORE", "NOSUCH", ""])]);
        }
        let with = !stores || self.random.one_in(20);
        self.push_order(&mut options, with);
        self.shuffle(&mut options);
        args.extend(options.concat());
        args
    }

    pub(super) fn push_order(&mut self, options: &mut Vec<Args>, with: bool) {
        if self.random.one_in(2) {
            options.push(vec![self.one_of(&["ASC", "DESC", "asc"])]);
        }
        if self.random.one_in(3) {
            let count = self.one_of(&["1", "2", "3", "5", "10", "100", "0", "-1", "x"]);
            let mut limit = vec![b"COUNT".to_vec(), count];
            if self.random.one_in(3) {
                limit.push(b"ANY".to_vec());
            }
            options.push(limit);
        }
        for option in ["WITHCOORD", "WITHDIST", "WITHHASH"] {
            if with && self.random.one_in(3) {
                options.push(vec![option.into()]);
            }
        }
    }

    fn georadius(&mut self, key: Vec<u8>) -> Args {
        let name = self.one_of(&["GEORADIUS", "GEORADIUSBYMEMBER", "GEORADIUS_RO", "GEORADIUSBYMEMBER_RO"]);
        let mut args = vec![name.clone(), key.clone()];
        if name.starts_with(b"GEORADIUSBYMEMBER") {
            args.push(self.place());
        } else {
            self.push_position(&mut args);
        }
        args.extend([self.distance(), self.one_of(UNITS)]);
        let mut options = Vec::new();
        let stores = self.random.one_in(if name.ends_with(b"RO") { 20 } else { 3 });
        let with = !stores || self.random.one_in(20);
        self.push_order(&mut options, with);
        if stores {
            let to = self.found_key(&key);
            options.push(vec![self.one_of(&["STORE", "STOREDIST", "storedist"]), to]);
        }
        self.shuffle(&mut options);
        args.extend(options.concat());
        args
    }
}
