//! The numbers that a measurement gets on its command line, and the median of its results.

use ringslot_tests::options::from_command_line;

/// Returns the values of options that each take a number above 0, in the order of `defaults`. Ends the process with the usage
/// if the command line has anything else.
pub fn options<const N: usize>(program: &str, defaults: [(&str, usize); N]) -> [usize; N] {
    let usage = defaults.iter().fold(program.to_owned(), |usage, (name, _)| format!("{usage} [{name} N]"));
    from_command_line(|args| parse(args, defaults), &usage)
}

fn parse<const N: usize>(
    mut args: impl Iterator<Item = String>,
    mut options: [(&str, usize); N],
) -> Result<[usize; N], String> {
    while let Some(arg) = args.next() {
        let option =
            options.iter_mut().find(|(name, _)| *name == arg).ok_or(format!("unknown option {arg}"))?;
        let value = args.next().ok_or(format!("{arg} needs a value"))?;
        let number = value.parse().ok().filter(|&number| number > 0);
        option.1 = number.ok_or(format!("{arg} {value}: no number above 0"))?;
    }
    Ok(options.map(|(_, number)| number))
}

/// Returns the median of at least one value.
pub fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_unstable_by(f64::total_cmp);
    values[values.len() / 2]
}
