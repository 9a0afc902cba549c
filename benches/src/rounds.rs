//! The order of the rounds of a measurement, and the means of their results.

/// Returns the results of each side. Every other round goes backwards, so that a drift of the machine favours no side.
pub fn in_turns<S, R>(sides: &[S], rounds: usize, mut measure: impl FnMut(&S) -> R) -> Vec<Vec<R>> {
    let mut results: Vec<Vec<R>> = sides.iter().map(|_| Vec::new()).collect();
    for round in 0..rounds {
        for turn in 0..sides.len() {
            let at = if round % 2 == 0 { turn } else { sides.len() - 1 - turn };
            results[at].push(measure(&sides[at]));
        }
    }
    results
}

/// Measures [`in_turns`], and returns the median of each figure of each side.
pub fn medians<S, const N: usize>(
    sides: &[S],
    rounds: usize,
    measure: impl FnMut(&S) -> [f64; N],
) -> Vec<[f64; N]> {
    let of_side =
        |rounds: &Vec<[f64; N]>| std::array::from_fn(|at| median(rounds.iter().map(|round| round[at])));
    in_turns(sides, rounds, measure).iter().map(of_side).collect()
}

/// Returns the least, the median and the greatest of at least one value.
pub fn spread(values: impl IntoIterator<Item = f64>) -> [f64; 3] {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_unstable_by(f64::total_cmp);
    let last = values.len() - 1;
    [values[0], values[last / 2].midpoint(values[last.div_ceil(2)]), values[last]]
}

/// Returns the median of at least one value.
pub fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    spread(values)[1]
}

/// Returns the geometric mean of ratios.
pub fn geometric_mean(ratios: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = ratios.len() as f64;
    (ratios.map(f64::ln).sum::<f64>() / count).exp()
}
