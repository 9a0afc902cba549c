//! Text for people: the options INDENT, NEWLINE and SPACE of JSON.GET.

use crate::{Budget, Error, text};

/// What is put between the parts of a text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Layout<'a> {
    /// Stands at the beginning of a line, once for each level.
    pub indent: &'a [u8],
    /// Ends a line.
    pub newline: &'a [u8],
    /// Stands between a name and its value.
    pub space: &'a [u8],
}

impl Layout<'_> {
    /// Returns normalized text in this layout. Fails if the budget does not have the bytes that this adds to a reply.
    pub fn apply(&self, text: &[u8], budget: &mut Budget) -> Result<Vec<u8>, Error> {
        let mut len = 0usize;
        self.each_part(text, |part, times| len = len.saturating_add(part.len() * times));
        budget.reply(len - text.len())?;
        let mut laid_out = Vec::with_capacity(len);
        self.each_part(text, |part, times| {
            if !part.is_empty() {
                (0..times).for_each(|_| laid_out.extend_from_slice(part));
            }
        });
        Ok(laid_out)
    }

    /// Hands out the parts of the result, each with the number of its repetitions.
    fn each_part(&self, text: &[u8], mut take: impl FnMut(&[u8], usize)) {
        let (mut at, mut depth) = (0, 0);
        while at < text.len() {
            let end = match text[at] {
                b'[' | b'{' if matches!(text[at + 1], b']' | b'}') => at + 2,
                b'[' | b'{' | b']' | b'}' | b',' | b':' => at + 1,
                _ => text::value_end(text, at),
            };
            let token = &text[at..end];
            if matches!(token, b"]" | b"}") {
                depth -= 1;
                take(self.newline, 1);
                take(self.indent, depth);
            }
            take(token, 1);
            if matches!(token, b"[" | b"{" | b",") {
                depth += usize::from(token != b",");
                take(self.newline, 1);
                take(self.indent, depth);
            } else if token == b":" {
                take(self.space, 1);
            }
            at = end;
        }
    }
}
