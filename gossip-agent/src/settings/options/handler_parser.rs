//! The parser for `--handler`.

use std::ffi::OsStr;

use clap::builder::{StringValueParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::{Arg, Command, Error};

use crate::settings::handler::Handler;

/// Unlike clap's default parser, this does not quote an invalid value, whose command may hold a secret.
#[derive(Clone)]
pub(super) struct HandlerParser;

impl TypedValueParser for HandlerParser {
    type Value = Handler;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
    ) -> Result<Handler, Error> {
        let text = StringValueParser::new().parse_ref(command, arg, value)?;
        text.parse().map_err(|error| {
            Error::raw(ErrorKind::ValueValidation, format!("invalid handler: {error}\n"))
        })
    }
}
