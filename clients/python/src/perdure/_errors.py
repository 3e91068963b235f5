"""The two ways in which a call fails."""

from typing import Any


class Error(Exception):
    """A call has failed. Branch on the subclass, and on reason, which `perdure explain REASON` describes."""

    def __init__(self, reason: str, message: str, retryable: bool = False) -> None:
        super().__init__(reason, message, retryable)
        self.reason = reason
        self.message = message
        self.retryable = retryable

    def __str__(self) -> str:
        return f"{self.reason}: {self.message}"


class NotDoneError(Error):
    """The call has changed nothing, and will not."""


class OutcomeUnknownError(Error):
    """The change may have been made. If it had an idempotency_key, a repeat with that key is safe for 10 minutes."""

    idempotency_key: str | None = None


def unknown(message: str, retryable: bool = True) -> OutcomeUnknownError:
    return OutcomeUnknownError("OUTCOME_UNKNOWN", message, retryable)


def from_json(error: dict[str, Any]) -> Error:
    """Converts the member "error" of a server's answer."""
    if error["outcome"] != "not_done":
        return unknown(error["message"], error["retryable"])
    return NotDoneError(error["reason"], error["message"], error["retryable"])
