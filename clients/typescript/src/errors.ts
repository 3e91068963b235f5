/** A call has failed. Branch on the subclass, and on `reason`, which `perdure explain REASON` describes. */
export class PerdureError extends Error {
  constructor(
    readonly reason: string,
    message: string,
    readonly retryable = false,
    cause?: unknown,
  ) {
    super(message, cause === undefined ? {} : { cause });
  }
}

/** The call has changed nothing, and will not. */
export class NotDoneError extends PerdureError {
  override name = "NotDoneError";
}

/** The change may have been made. */
export class OutcomeUnknownError extends PerdureError {
  override name = "OutcomeUnknownError";
  /** A repeat with this key is safe for 10 minutes. */
  idempotencyKey?: string;

  constructor(message: string, retryable = true, cause?: unknown) {
    super("OUTCOME_UNKNOWN", message, retryable, cause);
  }
}

export interface ErrorJson {
  error: { reason: string; message: string; outcome: string; retryable: boolean };
}

export function fromJson({ error }: ErrorJson): PerdureError {
  return error.outcome === "not_done"
    ? new NotDoneError(error.reason, error.message, error.retryable)
    : new OutcomeUnknownError(error.message, error.retryable);
}
