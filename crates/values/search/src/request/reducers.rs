//! The arguments of REDUCE.

use super::columns::{Columns, bare};
use crate::arguments::{Arguments, keyword};
use crate::error::{Error, Result, shown};
use crate::limits::COLUMNS;
use crate::pipeline::{Names, Reducer};

/// A REDUCE as it was written.
pub struct Reduce<'a> {
    function: &'a [u8],
    args: Arguments<'a>,
    alias: Option<&'a [u8]>,
}

impl<'a> Reduce<'a> {
    pub fn read(args: &mut Arguments<'a>) -> Result<Reduce<'a>> {
        Ok(Reduce { function: args.value("REDUCE")?, args: args.list("REDUCE")?, alias: args.alias()? })
    }

    /// Returns the name of the result.
    pub fn alias(&self) -> Vec<u8> {
        let generated = || {
            let args: Vec<_> = self.args.rest().iter().map(|arg| bare(arg)).collect();
            [b"__generated_alias", self.function, &args.join(&b',')].concat().to_ascii_lowercase()
        };
        self.alias.map_or_else(generated, <[u8]>::to_vec)
    }

    pub fn reducer(self, columns: &mut Columns<'_>) -> Result<Reducer> {
        let (name, mut args) = (keyword(self.function), self.args);
        let mut column = || columns.column(bare(args.value(&name)?));
        let reducer = match name.as_str() {
            "COUNT" => Reducer::Count,
            "COUNT_DISTINCT" | "COUNT_DISTINCTISH" => Reducer::CountDistinct(column()?),
            "TOLIST" => Reducer::ToList(column()?),
            "QUANTILE" => Reducer::Quantile(column()?, args.fraction(&name)?),
            "RANDOM_SAMPLE" => Reducer::RandomSample(column()?, args.count(&name)?),
            "FIRST_VALUE" => {
                let (column, mut order) = (column()?, Vec::new());
                if args.take("BY") {
                    order = columns.order(std::mem::replace(&mut args, Arguments::new([])?))?;
                    if order.len() != 1 {
                        return Err(Error::new("Bad arguments for FIRST_VALUE: BY takes one property"));
                    }
                }
                Reducer::FirstValue(column, order)
            }
            "COLLECT" => collect(&mut args, columns)?,
            _ if Reducer::numeric(&name, 0).is_some() => {
                Reducer::numeric(&name, column()?).expect("the reducer is known")
            }
            _ => return Err(Error::new(format_args!("No such reducer: {}", shown(self.function)))),
        };
        args.end()?;
        Ok(reducer)
    }
}

fn collect(args: &mut Arguments<'_>, columns: &mut Columns<'_>) -> Result<Reducer> {
    if !args.take("FIELDS") {
        return Err(Error::new("Bad arguments for COLLECT: FIELDS is missing"));
    }
    let list =
        if args.take("*") { None } else { Some(args.list("FIELDS")?).filter(|list| list.rest() != [b"*"]) };
    let named = match &list {
        None => columns.properties.iter().map(|property| (property.name.clone(), property.column)).collect(),
        Some(list) => {
            COLUMNS.check(list.rest().len())?;
            let named = |name: &&[u8]| Ok((bare(name).to_vec(), columns.column(bare(name))?));
            list.rest().iter().map(named).collect::<Result<_>>()?
        }
    };
    if args.take("DISTINCT") {
        return Err(Error::unsupported("DISTINCT in COLLECT"));
    }
    let order = if args.take("SORTBY") { columns.order(args.list("SORTBY")?)? } else { Vec::new() };
    let (offset, count) =
        if args.take("LIMIT") { (args.count("LIMIT")?, args.count("LIMIT")?) } else { (0, usize::MAX) };
    Ok(Reducer::Collect { columns: named, with_fields: list.is_none(), order, offset, count })
}
