"""The two ways in which a call fails."""

import logging
from typing import Any

log = logging.getLogger("perdure")


class Error(Exception):
    """A call has failed. Branch on the subclass, and on reason, which `perdure explain REASON` describes."""

    cause: str | None = None
    """Tells apart the situations that share a reason, such as "disk" and "durable-limit" for STORE_FULL."""
    durable: str | None = None
    """The durable whose limit has refused the message, with the cause "durable-limit"."""

    _foreign = False  # the way to a server has failed, and Perdure itself has said nothing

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


def unknown(message: str, retryable: bool = True, key: str | None = None) -> OutcomeUnknownError:
    error = OutcomeUnknownError("OUTCOME_UNKNOWN", message, retryable)
    error.idempotency_key = key
    return error


def foreign(reason: str, message: str, retryable: bool = False) -> NotDoneError:
    """Returns a failure that is no answer of Perdure."""
    error = NotDoneError(reason, message, retryable)
    error._foreign = True
    return error


def of_proxy(address: str, status: int, text: str) -> NotDoneError:
    """Returns the error for a refusal by another program than Perdure."""
    if status == 413:
        return foreign("MESSAGE_TOO_LARGE", f"a proxy at {address} takes no body of this size; raise its limit")
    return foreign("UNAVAILABLE", text, status in (408, 429))


def from_json(error: dict[str, Any]) -> Error:
    """Converts the member "error" of a server's answer."""
    # That attempt has stored nothing. Transport.change knows whether an earlier one may have.
    if error["outcome"] != "not_done" and error["reason"] != "KEY_FORGOTTEN":
        return unknown(error["message"], error["retryable"])
    refusal = NotDoneError(error["reason"], error["message"], error["retryable"])
    refusal.cause, refusal.durable = error.get("cause"), error.get("durable")
    return refusal


def is_refusal(error: Error) -> bool:
    """Reports whether Perdure itself has refused a request, for a reason that does not pass."""
    return isinstance(error, NotDoneError) and not error.retryable and not error._foreign


class Endurance:
    """Decides whether a loop of requests outlasts a failure."""

    def __init__(self) -> None:
        self._failures = 0
        self._refused = False

    def succeeded(self) -> None:
        self._failures, self._refused = 0, False

    def failed(self, doing: str, error: Error) -> float:
        """Returns the pause before the next request. Raises the second refusal in a row.

        The first one may concern only its request: a token can expire while the request waits.
        """
        if is_refusal(error) and self._refused:
            raise error
        log.warning("%s: %s", doing, error)
        self._failures, self._refused = self._failures + 1, is_refusal(error)
        return min(0.05 * (1 << min(self._failures, 5)), 1)
