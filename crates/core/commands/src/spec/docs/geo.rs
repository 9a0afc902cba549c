//! Descriptions of the geo commands. See `docs.rs`.

use super::*;

const UNIT: Argument =
    one_of("unit", &[token("m", "M"), token("km", "KM"), token("ft", "FT"), token("mi", "MI")]);
const POSITION: &[Argument] = &[double("longitude"), double("latitude")];
/// The centre of a search. A polygon needs none.
const FROM: Argument = one_of(
    "from",
    &[string("member").token("FROMMEMBER"), block("fromlonlat", POSITION).token("FROMLONLAT")],
)
.optional();
/// The area of a search.
const BY: Argument = one_of(
    "by",
    &[
        block("circle", &[double("radius").token("BYRADIUS"), UNIT]),
        block("box", &[double("width").token("BYBOX"), double("height"), UNIT]),
        block(
            "polygon",
            &[integer("num-vertices").token("BYPOLYGON"), block("vertices", POSITION).multiple()],
        )
        .since("9.0.0"),
    ],
);

pub(super) const DOCS: &[Doc] = &[
    doc(
        "geoadd",
        "3.2.0",
        "O(log N) for each place, N: the places there are",
        "Adds places by their coordinates.",
    )
    .args(&[
        key("key", 0),
        one_of("condition", &[token("nx", "NX"), token("xx", "XX")]).since("6.2.0").optional(),
        token("change", "CH").since("6.2.0").optional(),
        block("data", &[double("longitude"), double("latitude"), string("member")]).multiple(),
    ]),
    doc("geodist", "3.2.0", "O(1)", "Answers the distance of two places.").args(&[
        key("key", 0),
        string("member1"),
        string("member2"),
        UNIT.optional(),
    ]),
    doc("geohash", "3.2.0", "O(N), N: the places asked for", "Answers geohashes of places.")
        .args(&[key("key", 0), string("member").optional().multiple()]),
    doc("geopos", "3.2.0", "O(N), N: the places asked for", "Answers coordinates of places.")
        .args(&[key("key", 0), string("member").optional().multiple()]),
    doc(
        "georadius",
        "3.2.0",
        "O(N + log M), N: the places in the area, M: those around it",
        "Finds places within a distance of a point.",
    )
    .deprecated("6.2.0", "`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` argument")
    .args(&[
        key("key", 0),
        double("longitude"),
        double("latitude"),
        double("radius"),
        UNIT,
        token("withcoord", "WITHCOORD").optional(),
        token("withdist", "WITHDIST").optional(),
        token("withhash", "WITHHASH").optional(),
        block(
            "count-block",
            &[integer("count").token("COUNT"), token("any", "ANY").since("6.2.0").optional()],
        )
        .optional(),
        one_of("order", &[token("asc", "ASC"), token("desc", "DESC")]).optional(),
        one_of(
            "store",
            &[
                key("storekey", 1).token("STORE").shown_as("key"),
                key("storedistkey", 2).token("STOREDIST").shown_as("key"),
            ],
        )
        .optional(),
    ]),
    doc(
        "georadius_ro",
        "3.2.10",
        "O(N + log M), N: the places in the area, M: those around it",
        "Finds places within a distance of a point, without storing them.",
    )
    .deprecated("6.2.0", "`GEOSEARCH` with the `BYRADIUS` argument")
    .args(&[
        key("key", 0),
        double("longitude"),
        double("latitude"),
        double("radius"),
        UNIT,
        token("withcoord", "WITHCOORD").optional(),
        token("withdist", "WITHDIST").optional(),
        token("withhash", "WITHHASH").optional(),
        block(
            "count-block",
            &[integer("count").token("COUNT"), token("any", "ANY").since("6.2.0").optional()],
        )
        .optional(),
        one_of("order", &[token("asc", "ASC"), token("desc", "DESC")]).optional(),
    ]),
    doc(
        "georadiusbymember",
        "3.2.0",
        "O(N + log M), N: the places in the area, M: those around it",
        "Finds places within a distance of another one.",
    )
    .deprecated("6.2.0", "`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` and `FROMMEMBER` arguments")
    .args(&[
        key("key", 0),
        string("member"),
        double("radius"),
        UNIT,
        token("withcoord", "WITHCOORD").optional(),
        token("withdist", "WITHDIST").optional(),
        token("withhash", "WITHHASH").optional(),
        block("count-block", &[integer("count").token("COUNT"), token("any", "ANY").optional()]).optional(),
        one_of("order", &[token("asc", "ASC"), token("desc", "DESC")]).optional(),
        one_of(
            "store",
            &[
                key("storekey", 1).token("STORE").shown_as("key"),
                key("storedistkey", 2).token("STOREDIST").shown_as("key"),
            ],
        )
        .optional(),
    ]),
    doc(
        "georadiusbymember_ro",
        "3.2.10",
        "O(N + log M), N: the places in the area, M: those around it",
        "Finds places within a distance of another one, without storing them.",
    )
    .deprecated("6.2.0", "`GEOSEARCH` with the `BYRADIUS` and `FROMMEMBER` arguments")
    .args(&[
        key("key", 0),
        string("member"),
        double("radius"),
        UNIT,
        token("withcoord", "WITHCOORD").optional(),
        token("withdist", "WITHDIST").optional(),
        token("withhash", "WITHHASH").optional(),
        block("count-block", &[integer("count").token("COUNT"), token("any", "ANY").optional()]).optional(),
        one_of("order", &[token("asc", "ASC"), token("desc", "DESC")]).optional(),
    ]),
    doc(
        "geosearch",
        "6.2.0",
        "O(N + log M), N: the places in the area, M: those around it",
        "Finds places in a circle, a box or a polygon.",
    )
    .args(&[
        key("key", 0),
        FROM,
        BY,
        one_of("order", &[token("asc", "ASC"), token("desc", "DESC")]).optional(),
        block("count-block", &[integer("count").token("COUNT"), token("any", "ANY").optional()]).optional(),
        token("withcoord", "WITHCOORD").optional(),
        token("withdist", "WITHDIST").optional(),
        token("withhash", "WITHHASH").optional(),
    ]),
    doc(
        "geosearchstore",
        "6.2.0",
        "O(N + log M), N: the places in the area, M: those around it",
        "Stores the places found in a circle, a box or a polygon.",
    )
    .args(&[
        key("destination", 0),
        key("source", 1),
        FROM,
        BY,
        one_of("order", &[token("asc", "ASC"), token("desc", "DESC")]).optional(),
        block("count-block", &[integer("count").token("COUNT"), token("any", "ANY").optional()]).optional(),
        token("storedist", "STOREDIST").optional(),
    ]),
];
