//! Random commands and data that the simulator, the soak test, the black-box suites and the benchmarks share.

pub mod realistic;
mod zipf;

pub use zipf::Zipf;

/// Returns a number below the given one.
pub type Random<'a> = &'a mut dyn FnMut(u64) -> u64;

/// Returns a random command on JSON documents, sketches or another further type. Its keys begin with `prefix`, and its second argument is one of them.
/// Any reply may be right.
pub fn of_further_types(prefix: &str, random: Random<'_>) -> Vec<String> {
    let lines: Vec<&str> = include_str!("further_types.txt")
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with("# "))
        .collect();
    let line = lines[random(lines.len() as u64) as usize];
    line.split(' ').map(|word| fill(word, prefix, random)).collect()
}

/// Replaces the marks that the head of the file explains.
fn fill(word: &str, prefix: &str, random: Random<'_>) -> String {
    if word == "LARGE" {
        let elements =
            (0..600 + random(600)).map(|at| format!(r#"{{"n":{at},"name":"element {}"}}"#, random(1000)));
        return format!(
            r#"{{"n":1,"s":"a","b":true,"o":{{"n":2}},"list":[{}]}}"#,
            elements.collect::<Vec<_>>().join(",")
        );
    }
    let mut filled = String::new();
    for character in word.chars() {
        match character {
            '&' => filled.push_str(prefix),
            '%' => filled.push_str(&random(2).to_string()),
            '#' => filled.push_str(&random(300).to_string()),
            other => filled.push(other),
        }
    }
    filled
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_argument_is_a_key() {
        for number in 0..200 {
            let command = of_further_types("{tag}", &mut |bound| number % bound);
            assert!(
                command[1].starts_with("{tag}") && !command.concat().contains(['&', '%', '#']),
                "{command:?}"
            );
        }
    }
}
