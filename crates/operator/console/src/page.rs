//! The files of the page. They are static HTML, CSS and JavaScript modules in the folder `page`, and are served as they are.

/// A file of the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct File {
    /// The value of the header `Content-Type`.
    pub content_type: &'static str,
    /// The contents.
    pub text: &'static str,
}

/// Lists files by their paths, with their contents.
macro_rules! files {
    ($($name:literal),* $(,)?) => {
        &[$((concat!("/console/", $name), include_str!(concat!("../page/", $name)))),*]
    };
}

const FILES: &[(&str, &str)] = files![
    "icon.svg",
    "theme.css",
    "layout.css",
    "parts.css",
    "main.js",
    "feed.js",
    "search.js",
    "dom.js",
    "format.js",
    "parts.js",
    "shards.js",
    "chart.js",
    "history.js",
    "slot_map.js",
    "views/overview.js",
    "views/slots.js",
    "views/nodes.js",
    "views/keys.js",
    "views/browser.js",
    "views/value.js",
    "views/series.js",
    "views/clients.js",
    "views/timeline.js",
];

/// Returns the file that has this path in a URL.
pub fn find(path: &str) -> Option<File> {
    if path == "/" {
        return Some(File {
            content_type: "text/html; charset=utf-8",
            text: include_str!("../page/index.html"),
        });
    }
    let (_, text) = FILES.iter().find(|(known, _)| *known == path)?;
    let content_type = match path.rsplit('.').next() {
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Some(File { content_type, text })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_script_turns_text_into_markup_or_code() {
        for (path, text) in FILES {
            for name in
                ["innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "DOMParser", "eval("]
            {
                assert!(!text.contains(name), "{path} has {name}");
            }
        }
    }
}
