//! Descriptions of the commands on vector sets. See `docs.rs`.

use super::*;

const KEY: Argument = key("key", 0);
const ELEMENT: Argument = string("element");
const WITHSCORES: Argument = token("withscores", "WITHSCORES").optional();
const FP32: Argument = token("fp32", "FP32");
const VALUES: Argument = token("values", "VALUES");
const LOGARITHMIC: &str = "O(log N), N: the elements";

pub(super) const DOCS: &[Doc] = &[
    doc("vadd", "8.0.0", LOGARITHMIC, "Adds an element to a vector set, or gives it a new vector.").args(&[
        KEY,
        block("reduce", &[integer("dim")]).token("REDUCE").optional(),
        one_of("format", &[FP32, VALUES]),
        string("vector"),
        ELEMENT,
        token("cas", "CAS").optional(),
        one_of("quant_type", &[token("noquant", "NOQUANT"), token("bin", "BIN"), token("q8", "Q8")])
            .optional(),
        integer("build-exploration-factor").token("EF").optional(),
        string("attributes").token("SETATTR").optional(),
        integer("numlinks").token("M").optional(),
    ]),
    doc("vcard", "8.0.0", "O(1)", "Answers the number of elements of a vector set.").args(&[KEY]),
    doc("vdim", "8.0.0", "O(1)", "Answers the dimensions of the vectors in a vector set.").args(&[KEY]),
    doc("vemb", "8.0.0", LOGARITHMIC, "Answers the vector of an element.").args(&[
        KEY,
        ELEMENT,
        token("raw", "RAW").optional(),
    ]),
    doc("vgetattr", "8.0.0", LOGARITHMIC, "Answers the attributes of an element.").args(&[KEY, ELEMENT]),
    doc("vinfo", "8.0.0", "O(1)", "Describes a vector set.").args(&[KEY]),
    doc("vismember", "8.2.0", LOGARITHMIC, "Tells whether a vector set has an element.")
        .args(&[KEY, ELEMENT]),
    doc("vlinks", "8.0.0", LOGARITHMIC, "Answers the neighbours of an element in each layer of the graph.")
        .args(&[KEY, ELEMENT, WITHSCORES]),
    doc(
        "vrandmember",
        "8.0.0",
        "O(N), N: the elements asked for",
        "Answers random elements of a vector set.",
    )
    .args(&[KEY, integer("count").optional()]),
    doc(
        "vrange",
        "8.4.0",
        "O(log N + M), N: the elements, M: those in the reply",
        "Answers the elements of a vector set whose names are within a range.",
    )
    .args(&[KEY, string("start"), string("end"), integer("count").optional()]),
    doc("vrem", "8.0.0", LOGARITHMIC, "Removes an element from a vector set.").args(&[KEY, ELEMENT]),
    doc("vsetattr", "8.0.0", LOGARITHMIC, "Sets or removes the attributes of an element.").args(&[
        KEY,
        ELEMENT,
        string("json"),
    ]),
    doc(
        "vsim",
        "8.0.0",
        "O(log N), and O(N) with TRUTH, N: the elements",
        "Finds the elements that are most like a vector.",
    )
    .args(&[
        KEY,
        one_of("format", &[token("ele", "ELE"), FP32, VALUES]),
        string("vector_or_element"),
        WITHSCORES,
        token("withattribs", "WITHATTRIBS").optional(),
        integer("count").token("COUNT").optional(),
        double("max_distance").token("EPSILON").optional(),
        integer("search-exploration-factor").token("EF").optional(),
        string("expression").token("FILTER").optional(),
        integer("max-filtering-effort").token("FILTER-EF").optional(),
        token("truth", "TRUTH").optional(),
        token("nothread", "NOTHREAD").optional(),
    ]),
];
