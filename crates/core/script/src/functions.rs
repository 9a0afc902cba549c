//! Functions that clients call by name, in libraries.
//!
//! The code of a library runs once, when it is loaded, and calls `redis.register_function` for each function. Meanwhile
//! it finds nothing else than that, the log and the version:
//!
//! ```text
//!     begin_library(code) ──► the code runs ──► register, register, .. ──► end_library: all of them, or an error
//! ```

use crate::handoff::Handoff;
use crate::header::Flags;
use crate::scripting::LoadError;
use mlua::{Function, Lua, RegistryKey, Table, Value, Variadic};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

/// What is wrong with the name of a library or function.
pub const BAD_NAME: &str = "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";

/// A library that was loaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Library {
    /// The library's name.
    pub name: String,
    /// The code with its first line.
    pub code: Arc<[u8]>,
    /// The functions in the order in which the code has registered them.
    pub functions: Vec<FunctionFacts>,
}

impl Library {
    /// Returns whether the library may keep state in its variables from one call to the next.
    pub fn keeps_state(&self) -> bool {
        self.functions.iter().any(|function| function.keeps_state)
    }
}

/// What is known of a function without calling it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FunctionFacts {
    /// The function's name.
    pub name: String,
    /// What the library says of it.
    pub description: Option<Vec<u8>>,
    /// What it declares.
    pub flags: Flags,
    /// Whether its library may keep state in its variables from one call to the next (`state.rs`).
    pub keeps_state: bool,
}

/// A function that the code of a library has registered.
#[derive(Debug)]
pub struct Registered {
    pub facts: FunctionFacts,
    pub callback: RegistryKey,
}

/// What the code of a library has registered so far.
#[derive(Debug, Default)]
pub struct Registrations {
    pub functions: Vec<Registered>,
    names: HashSet<String>,
    /// How many more bytes the names and descriptions may take. They are kept outside of Lua.
    room: usize,
}

impl Registrations {
    /// Returns an empty list that may take this many bytes.
    pub fn new(limit: usize) -> Registrations {
        Registrations { room: limit, ..Registrations::default() }
    }

    fn add(&mut self, function: Registered) -> Result<(), &'static str> {
        /// How often the facts of a function are kept, and what they take beside their texts.
        const COPIES: usize = 3;
        const OVERHEAD: usize = 128;
        let FunctionFacts { name, description, .. } = &function.facts;
        if self.names.contains(name) {
            return Err("Function already exists in the library");
        }
        let size = COPIES * (OVERHEAD + name.len() + description.as_ref().map_or(0, Vec::len));
        self.room = self.room.checked_sub(size).ok_or("not enough memory")?;
        self.names.insert(name.clone());
        self.functions.push(function);
        Ok(())
    }
}

/// The libraries of a core.
#[derive(Default)]
pub struct Libraries {
    by_name: BTreeMap<String, Library>,
    /// All functions by their names in lower case, since clients may write them in any case.
    functions: HashMap<String, Registered>,
}

impl Libraries {
    /// Returns all libraries, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = &Library> {
        self.by_name.values()
    }

    /// Returns a library.
    pub fn get(&self, name: &str) -> Option<&Library> {
        self.by_name.get(name)
    }

    /// Returns a function.
    pub fn function(&self, name: &[u8]) -> Option<&Registered> {
        self.functions.get(&std::str::from_utf8(name).ok()?.to_ascii_lowercase())
    }

    /// Adds a library with its functions, in the place of one with the same name. If it has no functions, or one that
    /// another library has, nothing changes.
    pub fn add(
        &mut self,
        name: String,
        code: Arc<[u8]>,
        functions: Vec<Registered>,
    ) -> Result<(), LoadError> {
        if functions.is_empty() {
            return Err(LoadError::Other(b"No functions registered".to_vec()));
        }
        let replaced = self.by_name.get(&name).map_or(&[][..], |library| &library.functions);
        let replaced: HashSet<String> =
            replaced.iter().map(|facts| facts.name.to_ascii_lowercase()).collect();
        let is_taken = |function: &&Registered| {
            let name = function.facts.name.to_ascii_lowercase();
            self.functions.contains_key(&name) && !replaced.contains(&name)
        };
        if let Some(function) = functions.iter().find(is_taken) {
            return Err(LoadError::Other(
                format!("Function {} already exists", function.facts.name).into_bytes(),
            ));
        }
        self.remove(&name);
        let facts = functions.iter().map(|function| function.facts.clone()).collect();
        let key = |function: &Registered| function.facts.name.to_ascii_lowercase();
        self.functions.extend(functions.into_iter().map(|function| (key(&function), function)));
        self.by_name.insert(name.clone(), Library { name, code, functions: facts });
        Ok(())
    }

    /// Removes the libraries that have a function with the name of one of these.
    pub fn remove_owners_of(&mut self, functions: &[Registered]) {
        let names: HashSet<String> =
            functions.iter().map(|new| new.facts.name.to_ascii_lowercase()).collect();
        let is_owner = |library: &&Library| {
            library.functions.iter().any(|facts| names.contains(&facts.name.to_ascii_lowercase()))
        };
        let owners: Vec<String> = self.iter().filter(is_owner).map(|library| library.name.clone()).collect();
        for owner in owners {
            self.remove(&owner);
        }
    }

    /// Removes a library with its functions, if it is there.
    pub fn remove(&mut self, name: &str) {
        for function in self.by_name.remove(name).into_iter().flat_map(|library| library.functions) {
            self.functions.remove(&function.name.to_ascii_lowercase());
        }
    }
}

/// Returns whether a library or function may have this name.
pub fn is_name(name: &[u8]) -> bool {
    !name.is_empty() && name.iter().all(|&byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// `redis.register_function(name, callback)` or `redis.register_function{function_name = .., callback = ..}`.
pub fn register(lua: &Lua, handoff: &Handoff, arguments: Variadic<Value>) -> crate::api::Outcome {
    let mut registered = handoff.registered.borrow_mut();
    let Some(registered) = &mut *registered else {
        return Ok(Err("redis.register_function can only be called on FUNCTION LOAD command"));
    };
    let function = match &arguments[..] {
        [Value::Table(named)] => named_arguments(lua, named)?,
        [_] => Err(
            "calling redis.register_function with a single argument is only applicable to Lua table (representing \
             named arguments).",
        ),
        [name, callback] => positional_arguments(lua, name, callback)?,
        _ => Err("wrong number of arguments to redis.register_function"),
    };
    Ok(function.and_then(|function| registered.add(function)).map(|()| None))
}

type Read = mlua::Result<Result<Registered, &'static str>>;

fn positional_arguments(lua: &Lua, name: &Value, callback: &Value) -> Read {
    let Some(name) = text(lua, name)? else {
        return Ok(Err("first argument to redis.register_function must be a string"));
    };
    let Value::Function(callback) = callback else {
        return Ok(Err("second argument to redis.register_function must be a function"));
    };
    function(lua, &name, None, Flags::default(), callback)
}

fn named_arguments(lua: &Lua, named: &Table) -> Read {
    let (mut name, mut description, mut callback, mut flags) = (None, None, None, Flags::default());
    for pair in named.pairs::<Value, Value>() {
        let (key, value) = pair?;
        let Some(key) = text(lua, &key)? else {
            return Ok(Err("named argument key given to redis.register_function is not a string"));
        };
        match &key.to_ascii_lowercase()[..] {
            b"function_name" => match text(lua, &value)? {
                Some(text) => name = Some(text),
                None => {
                    return Ok(Err(
                        "function_name argument given to redis.register_function must be a string",
                    ));
                }
            },
            b"description" => match text(lua, &value)? {
                Some(text) => description = Some(text),
                None => {
                    return Ok(Err("description argument given to redis.register_function must be a string"));
                }
            },
            b"callback" => match value {
                Value::Function(function) => callback = Some(function),
                _ => return Ok(Err("callback argument given to redis.register_function must be a function")),
            },
            b"flags" => match value {
                Value::Table(names) => match read_flags(lua, &names)? {
                    Some(read) => flags = read,
                    None => return Ok(Err("unknown flag given")),
                },
                _ => {
                    return Ok(Err(
                        "flags argument to redis.register_function must be a table representing function flags",
                    ));
                }
            },
            _ => return Ok(Err("unknown argument given to redis.register_function")),
        }
    }
    Ok(match (name, callback) {
        (None, _) => Err("redis.register_function must get a function name argument"),
        (_, None) => Err("redis.register_function must get a callback argument"),
        (Some(name), Some(callback)) => function(lua, &name, description, flags, &callback)?,
    })
}

/// Reads the names of flags up to the first `nil`. Returns `None` if one is unknown.
fn read_flags(lua: &Lua, names: &Table) -> mlua::Result<Option<Flags>> {
    let mut flags = Flags::default();
    for i in 1.. {
        let name: Value = names.raw_get(i)?;
        if name.is_nil() {
            break;
        }
        if !text(lua, &name)?.is_some_and(|name| flags.set(&name.to_ascii_lowercase())) {
            return Ok(None);
        }
    }
    Ok(Some(flags))
}

fn function(lua: &Lua, name: &[u8], description: Option<Vec<u8>>, flags: Flags, callback: &Function) -> Read {
    Ok(match std::str::from_utf8(name) {
        Ok(text) if is_name(name) => {
            let facts = FunctionFacts { name: text.to_owned(), description, flags, keeps_state: true };
            Ok(Registered { facts, callback: lua.create_registry_value(callback)? })
        }
        _ => Err(BAD_NAME),
    })
}

/// Returns a string or number as text.
fn text(lua: &Lua, value: &Value) -> mlua::Result<Option<Vec<u8>>> {
    Ok(lua.coerce_string(value.clone())?.map(|text| text.as_bytes().to_vec()))
}
