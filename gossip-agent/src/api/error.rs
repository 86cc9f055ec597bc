//! Errors of the control API.

use axum::Json;
use axum::http::header::WWW_AUTHENTICATE;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use gossip_tokio::CommandError;
use gossip_tokio::keys::KeyLimit;
use gossip_tokio::seal::SealError;

use crate::api_types::Failure;
use crate::state::Agent;

/// A request that fails, with the reason and advice.
pub(crate) struct ApiError {
    pub(crate) status: StatusCode,
    pub(crate) error: String,
}

pub(crate) type ApiResult<T> = Result<T, ApiError>;

impl ApiError {
    pub(crate) fn new(status: StatusCode, error: impl ToString) -> Self {
        Self { status, error: error.to_string() }
    }

    pub(crate) fn bad_request(error: impl ToString) -> Self {
        Self::new(StatusCode::BAD_REQUEST, error)
    }

    /// Explains a refused query, for which `Busy` has only one cause.
    pub(super) fn from_query_error(error: CommandError) -> Self {
        match error {
            CommandError::Busy => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "query limit reached: this agent has 64 open queries: try again when one has finished",
            ),
            _ => error.into(),
        }
    }

    /// Explains a refused write of a key, naming the limit that it exceeds.
    pub(super) fn from_write_error(
        agent: &Agent,
        error: CommandError,
        limit: Option<KeyLimit>,
    ) -> Self {
        let max_value = agent.gossip.read(|node| node.config().keys.max_value);
        match (error, limit) {
            (CommandError::StoreFull, Some(limit)) => {
                let advice = "remove some keys, or raise the limit on all agents";
                Self::new(StatusCode::INSUFFICIENT_STORAGE, format!("{limit}: {advice}"))
            }
            (CommandError::TooLarge { limit }, _) if limit == max_value => {
                let text = format!("the value is {error} (`keys.max_value`)");
                Self::new(StatusCode::PAYLOAD_TOO_LARGE, text)
            }
            _ => error.into(),
        }
    }

    /// Converts a rejected keyring change, naming the member that blocks it.
    pub(super) fn from_seal_error(agent: &Agent, error: SealError) -> Self {
        let (status, advice) = match error {
            SealError::Unknown(_) => (StatusCode::NOT_FOUND, ": see `gossip seal list`"),
            SealError::NotAccepted { .. } | SealError::LastCommonKey { .. } => {
                (StatusCode::CONFLICT, " (--force)")
            }
            SealError::NotSealing { .. } => {
                (StatusCode::CONFLICT, ", or force the change and lose contact (--force)")
            }
            _ => (StatusCode::CONFLICT, ""),
        };
        Self::new(status, agent.describe_seal_error(error) + advice)
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let mut response = (self.status, Json(Failure { error: self.error })).into_response();
        if self.status == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

impl From<CommandError> for ApiError {
    fn from(error: CommandError) -> Self {
        let status = match error {
            CommandError::UnknownMember => StatusCode::NOT_FOUND,
            CommandError::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            CommandError::KeyLength | CommandError::KeyReserved => StatusCode::BAD_REQUEST,
            CommandError::StoreFull => StatusCode::INSUFFICIENT_STORAGE,
            CommandError::Busy | CommandError::Stopped => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::CONFLICT,
        };
        let advice = match error {
            CommandError::StoreFull => ": remove some keys",
            CommandError::Busy => return Self::new(status, "the agent is busy: try again"),
            CommandError::Stopped => ": start the agent again",
            CommandError::Live => ", and only dead members can be forgotten: stop it first",
            _ => "",
        };
        Self::new(status, format!("{error}{advice}"))
    }
}
