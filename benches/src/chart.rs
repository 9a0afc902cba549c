//! Draws the ratios of `compare` as a bar chart in SVG.

use crate::Outcome;
use crate::rounds::geometric_mean;
use std::path::PathBuf;

const WIDTH: f64 = 760.0;
const MARGIN: f64 = 20.0;
/// Where the bars begin and may end, where the first one lies, and the distance from one to the next.
const LEFT: f64 = 270.0;
const RIGHT: f64 = 700.0;
const TOP: f64 = 92.0;
const STEP: f64 = 17.0;
const STYLE: &str = "
text { font: 12px Helvetica, Arial, sans-serif; fill: #1f2328 }
.title { font-size: 16px; font-weight: bold }
.note { fill: #59636e }
.ground { fill: #ffffff }
.grid { stroke: #d1d9e0 }
.even { stroke: #1f2328 }
.less { fill: #0969da }
.more { fill: #bc4c00 }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc }
  .note { fill: #9198a1 }
  .ground { fill: #0d1117 }
  .grid { stroke: #3d444d }
  .even { stroke: #f0f6fc }
  .less { fill: #4493f8 }
  .more { fill: #f0883e }
}
";

/// Draws the table of `compare` as a bar chart
///
/// The picture has its own background, light or dark as the reader's system is, so it can be read on any page.
#[derive(clap::Args)]
pub struct Options {
    /// The output of `compare`, or a page that has its table
    file: PathBuf,
}

/// A ratio and its label.
type Bar = (f64, String);

/// Returns the names of the other servers, and the bars in rising order, of the first table of `compare`.
fn read_table(page: &str) -> Option<(Vec<&str>, Vec<Bar>)> {
    let lines = page.lines().skip_while(|line| !line.starts_with("| load | operation | pipeline |"));
    let table = lines.map_while(|line| line.strip_prefix('|'));
    let mut rows =
        table.map(|line| line.split('|').map(|cell| cell.trim_matches([' ', '*'])).collect::<Vec<_>>());
    let head = rows.next()?;
    let ratio = head.iter().position(|&name| name == "ratio")?;
    let bar = |row: Vec<&str>| {
        let label = match *row.get(1..3)? {
            [operation, "1"] => operation.to_owned(),
            _ => format!("{}, pipelines of {}", row[1], row[2]),
        };
        Some((row.get(ratio)?.parse::<f64>().ok()?, label))
    };
    let mut bars: Vec<_> = rows.skip(1).map(bar).collect::<Option<_>>()?;
    bars.sort_by(|one, other| one.0.total_cmp(&other.0).then(one.1.cmp(&other.1)));
    Some((head.into_iter().filter_map(|name| name.strip_suffix(" µs")).skip(1).collect(), bars))
}

fn escape(words: &str) -> String {
    words.replace('&', "&amp;").replace('<', "&lt;")
}

fn text(x: f64, y: f64, words: &str, anchor: &str, class: &str) -> String {
    format!(r#"<text x="{x:.0}" y="{y:.0}" text-anchor="{anchor}" class="{class}">{}</text>"#, escape(words))
}

/// Returns the picture, if the page has a table.
fn draw(page: &str) -> Option<String> {
    let (peers, bars) = read_table(page)?;
    let peer = match peers.split_last()? {
        (only, []) => only.to_string(),
        (last, [first]) => format!("the cheaper of {first} and {last}"),
        (last, others) => format!("the cheapest of {} and {last}", others.join(", ")),
    };
    let title = format!("CPU time per operation: Ringslot over {peer}");
    let mean = geometric_mean(bars.iter().map(|bar| bar.0.max(0.005)));
    let note = format!("One core. Shorter is better. Geometric mean of {} loads: {mean:.2}", bars.len());
    let longest = bars.last()?.0;
    let tick = 0.25 * (longest / 2.0).ceil().max(1.0);
    let ticks = (longest.max(1.0) / tick).ceil();
    let (unit, bottom) = ((RIGHT - LEFT) / (ticks * tick), TOP + STEP * bars.len() as f64);
    let line = |x: f64, class| format!(r#"<path d="M{x:.0} {}V{bottom}" class="{class}"/>"#, TOP - 4.0);
    let height = bottom + 32.0;
    let size = format!(r#"width="{WIDTH}" height="{height}""#);

    let mut parts = vec![
        format!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="0 0 {WIDTH} {height}" role="img">"#
        ),
        format!("<title>{}</title>\n<style>{STYLE}</style>", escape(&title)),
        format!(r#"<rect {size} rx="6" class="ground"/>"#),
        text(MARGIN, 30.0, &title, "start", "title"),
        text(MARGIN, 52.0, &note, "start", "note"),
        text(LEFT + unit, TOP - 11.0, "the same CPU time", "middle", ""),
    ];
    for ratio in (0..=ticks as u32).map(|number| f64::from(number) * tick) {
        let x = LEFT + ratio * unit;
        parts.extend([line(x, "grid"), text(x, bottom + 16.0, &ratio.to_string(), "middle", "note")]);
    }
    parts.push(line(LEFT + unit, "even"));
    for (number, (ratio, label)) in bars.iter().enumerate() {
        let (y, width, height) = (TOP + STEP * number as f64, ratio * unit, STEP - 5.0);
        let class = if *ratio > 1.0 { "more" } else { "less" };
        parts.push(text(LEFT - 8.0, y + 10.0, label, "end", ""));
        parts.push(format!(
            r#"<rect x="{LEFT}" y="{y}" width="{width:.1}" height="{height}" class="{class}"/>"#
        ));
        parts.push(text(WIDTH - MARGIN, y + 10.0, &format!("{ratio:.2}"), "end", ""));
    }
    Some(parts.join("\n") + "\n</svg>")
}

pub fn run(Options { file }: Options) -> Outcome {
    let picture = std::fs::read_to_string(&file).ok().and_then(|page| draw(&page));
    println!(
        "{}",
        picture.ok_or(format!("{} is no file with a table of `benches/run compare`", file.display()))?
    );
    Ok(())
}
