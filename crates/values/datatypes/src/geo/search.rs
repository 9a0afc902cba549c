//! Searches around a place: which cells to look into, and which of their elements are in the area.
//!
//! The search area is a circle, a polygon, or a box of which width and height are measured at the latitude of each
//! point. The size of the cells is chosen such that the one with the centre and its eight neighbours cover
//! the area, wherever the centre lies in its cell. Neighbours that cannot overlap the area are left out:
//!
//! ```text
//!     7 | 2 | 6        1 the cell of the centre; the others in the order in which they are read, which is
//!     5 | 1 | 4        what a search with ANY shows
//!     9 | 3 | 8
//! ```
//!
//! The steps are these, with the same arithmetic as in Redis, to the last bit:
//! 1. Compute the box around the area.
//! 2. Choose the size of cells by the radius and the latitude.
//! 3. Take larger cells if the neighbours do not reach the sides of the box.
//! 4. Leave out the neighbours on a side where the centre's own cell reaches beyond the box.

use super::hash::{Cell, LATITUDES, MOST_STEPS};
use super::{EARTH_RADIUS_M, Position, Unit, degrees, distance, latitude_distance, polygon, radians};
use crate::sorted_set::ScoreRange;

/// Half of the equator's length in the Mercator projection.
const MERCATOR_MAX_M: f64 = 20037726.37;

/// The form of a search area, in the units of the search.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Shape<'a> {
    /// All points within a radius.
    Circle {
        /// The greatest distance from the centre.
        radius: f64,
    },
    /// All points in a box around the centre.
    Box {
        /// The length from west to east.
        width: f64,
        /// The length from south to north.
        height: f64,
    },
    /// All points in a polygon. The centre of the search is its [`middle`](super::middle).
    Polygon {
        /// At least three corners, in their order.
        corners: &'a [Position],
    },
}

/// A search around a place.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Search<'a> {
    /// The middle of the search area.
    pub center: Position,
    /// The form of the search area.
    pub shape: Shape<'a>,
    /// The unit of the form's lengths.
    pub unit: Unit,
}

/// An element in the search area.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Found {
    /// The place of the element.
    pub position: Position,
    /// The distance from the centre, in meters.
    pub distance_m: f64,
}

impl Search<'_> {
    /// Returns the ranges of scores to look at, in order. The upper end of each is not included. Where the
    /// edges of the map make a cell a neighbour twice, its range may come twice, as in Redis.
    pub fn score_ranges(&self) -> impl Iterator<Item = ScoreRange> {
        let (cells, count) = self.cells();
        let mut last: Option<Cell> = None;
        cells.into_iter().take(count).enumerate().filter_map(move |(nth, cell)| {
            // The comparison is with the last neighbour, not with the centre's cell.
            if last == Some(cell) {
                return None;
            }
            if nth > 0 {
                last = Some(cell);
            }
            let (min, max) = cell.scores();
            Some(ScoreRange { min: min as f64, max: max as f64, above_min: false, below_max: true })
        })
    }

    /// Returns the place of an element with this score, if that is in the search area.
    pub fn find(&self, score: f64) -> Option<Found> {
        let position = Position::of_score(score);
        let to_meters = self.unit.in_meters();
        let inside = match self.shape {
            Shape::Circle { .. } => true,
            Shape::Polygon { corners } => polygon::contains(corners, position),
            Shape::Box { width, height } => {
                let level = Position { longitude: self.center.longitude, latitude: position.latitude };
                latitude_distance(position.latitude, self.center.latitude) <= height * to_meters / 2.0
                    && distance(position, level) <= width * to_meters / 2.0
            }
        };
        if !inside {
            return None;
        }
        let distance_m = distance(self.center, position);
        match self.shape {
            Shape::Circle { radius } if distance_m > radius * to_meters => None,
            _ => Some(Found { position, distance_m }),
        }
    }

    /// Returns the cells, and how many of them are to be read.
    fn cells(&self) -> ([Cell; 9], usize) {
        // The middle of a polygon near a pole can be off the map.
        let (longitude, latitude) =
            (self.center.longitude, self.center.latitude.clamp(LATITUDES.min, LATITUDES.max));
        // 1. The box around the area.
        let Bounds { west, east, south, north, radius_m } = self.bounds();
        // 2. The size of the cells.
        let mut step = steps_for(radius_m, latitude);
        let mut cell = Cell::around(longitude, latitude, step);
        // 3. Larger cells, if need be.
        let too_small = cell.neighbour(0, 1).latitudes().max < north
            || cell.neighbour(0, -1).latitudes().min > south
            || cell.neighbour(1, 0).longitudes().max < east
            || cell.neighbour(-1, 0).longitudes().min > west;
        if step > 1 && too_small {
            step -= 1;
            cell = Cell::around(longitude, latitude, step);
        }
        // 4. The neighbours that are needed.
        let (longitudes, latitudes) = (cell.longitudes(), cell.latitudes());
        let useful = |x: i32, y: i32| {
            step < 2
                || !(y < 0 && latitudes.min < south
                    || y > 0 && latitudes.max > north
                    || x < 0 && longitudes.min < west
                    || x > 0 && longitudes.max > east)
        };
        let mut cells = [cell; 9];
        let mut count = 1;
        for (x, y) in [(0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)] {
            if useful(x, y) {
                cells[count] = cell.neighbour(x, y);
                count += 1;
            }
        }
        (cells, count)
    }

    fn bounds(&self) -> Bounds {
        let Position { longitude, latitude } = self.center;
        let to_meters = self.unit.in_meters();
        let (half_width, half_height, radius_m) = match self.shape {
            Shape::Circle { radius } => (to_meters * radius, to_meters * radius, radius * to_meters),
            Shape::Box { width, height } => {
                let (x, y) = (width / 2.0, height / 2.0);
                (to_meters * x, to_meters * y, (x * x + y * y).sqrt() * to_meters)
            }
            Shape::Polygon { corners } => return Bounds::around(corners, self.center),
        };
        let north_south = degrees(half_height / EARTH_RADIUS_M);
        // The side nearer to the pole spans more degrees, but is the shorter one.
        let nearer = if latitude < 0.0 { latitude - north_south } else { latitude + north_south };
        let east_west = degrees(half_width / EARTH_RADIUS_M / radians(nearer).cos());
        let (west, east) = (longitude - east_west, longitude + east_west);
        Bounds { west, east, south: latitude - north_south, north: latitude + north_south, radius_m }
    }
}

/// The box around a search area, in degrees, and how far the area reaches from its centre.
struct Bounds {
    west: f64,
    east: f64,
    south: f64,
    north: f64,
    radius_m: f64,
}

impl Bounds {
    fn around(corners: &[Position], center: Position) -> Bounds {
        let span = |of: fn(&Position) -> f64| {
            corners
                .iter()
                .map(of)
                .fold((f64::MAX, f64::MIN), |(min, max), next| (min.min(next), max.max(next)))
        };
        let ((west, east), (south, north)) =
            (span(|corner| corner.longitude), span(|corner| corner.latitude));
        let reach = |(longitude, latitude)| distance(center, Position { longitude, latitude });
        let radius_m = [(west, north), (east, north), (west, south), (east, south)]
            .map(reach)
            .into_iter()
            .fold(0.0, f64::max);
        Bounds { west, east, south, north, radius_m }
    }
}

/// Returns how many halvings make cells of about this radius.
fn steps_for(radius_m: f64, latitude: f64) -> u32 {
    if radius_m == 0.0 {
        return MOST_STEPS;
    }
    let mut step = 1i32;
    let mut range_m = radius_m;
    while range_m < MERCATOR_MAX_M {
        range_m *= 2.0;
        step += 1;
    }
    // One step is taken back for the rounding up, and one so that the neighbours cover the area in most
    // places.
    step -= 2;
    // Nearer to a pole the cells are narrower.
    if latitude.abs() > 66.0 {
        step -= 1;
    }
    if latitude.abs() > 80.0 {
        step -= 1;
    }
    step.clamp(1, MOST_STEPS as i32) as u32
}
