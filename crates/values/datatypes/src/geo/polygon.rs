//! Polygons as search areas, with the arithmetic of Valkey, so that a replica of it stores the same distances.
//!
//! The sides are straight in a plane of longitudes and latitudes, and do not cross the antimeridian. They may cross each
//! other: a place is inside if a line from it to the east meets an odd number of them.

use super::{Position, degrees, radians};

/// Returns the middle of the corners on the globe, from which the distances of a search are measured.
pub fn middle(corners: &[Position]) -> Position {
    let (mut x, mut y, mut z) = (0.0, 0.0, 0.0);
    for corner in corners {
        let (longitude, latitude) = (radians(corner.longitude), radians(corner.latitude));
        x += latitude.cos() * longitude.cos();
        y += latitude.cos() * longitude.sin();
        z += latitude.sin();
    }
    Position {
        longitude: degrees(f64::atan2(y, x)),
        latitude: degrees(f64::atan2(z, f64::sqrt(x * x + y * y))),
    }
}

/// Returns whether a place is inside of the polygon with these corners.
pub(super) fn contains(corners: &[Position], place: Position) -> bool {
    let before = corners.last().into_iter().chain(corners);
    let crossed = corners.iter().zip(before).filter(|(a, b)| {
        (a.latitude > place.latitude) != (b.latitude > place.latitude)
            && place.longitude
                < (b.longitude - a.longitude) * (place.latitude - a.latitude) / (b.latitude - a.latitude)
                    + a.longitude
    });
    crossed.count() % 2 == 1
}
