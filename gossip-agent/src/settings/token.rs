//! The configured token of the HTTP API.

use std::path::PathBuf;

use super::error::SettingsError;
use super::file::read_text;
use super::options::AgentOptions;
use super::{first_non_empty, named_file};

/// A token, and where it came from.
#[derive(Debug, PartialEq)]
pub(crate) struct Token {
    pub(crate) secret: String,
    /// The `token-file`, if it has the token.
    pub(crate) file: Option<PathBuf>,
}

impl Token {
    /// Returns the token of the flags and the environment, or else that of the config file.
    pub(super) fn read(
        options: &AgentOptions,
        file: &AgentOptions,
        is_insecure: bool,
    ) -> Result<Option<Self>, SettingsError> {
        if options.has_token_flag && !is_insecure {
            return Err(SettingsError::TokenFlag);
        }
        match Self::of(options)? {
            None => Self::of(file),
            token => Ok(token),
        }
    }

    /// Returns a token without the trailing newline that a file of secrets may have.
    fn of(options: &AgentOptions) -> Result<Option<Self>, SettingsError> {
        let file = named_file("token-file", options.token_file.clone())?;
        // A flag overrides a variable.
        let Some(file) = file.filter(|_| !options.has_token_flag) else {
            let text = first_non_empty([options.token.clone()]);
            return Ok(text.map(|text| Self { secret: text.trim_end().into(), file: None }));
        };
        match read_text(&file)?.trim() {
            "" => Err(SettingsError::EmptyToken(file)),
            secret => Ok(Some(Self { secret: secret.into(), file: Some(file) })),
        }
    }
}
