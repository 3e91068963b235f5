/** A call has failed. Branch on the subclass, and on `reason`, which `perdure explain REASON` describes. */
export class PerdureError extends Error {
  /** Tells apart the situations that share a reason, such as "disk" and "durable-limit" for STORE_FULL. JavaScript has taken the name `cause`. */
  declare causeCode?: string;
  /** The durable whose limit has refused the message, with the cause "durable-limit". */
  declare durable?: string;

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
  error: { reason: string; message: string; outcome: string; retryable: boolean; cause?: string; durable?: string };
}

export function fromJson({ error }: ErrorJson): PerdureError {
  // After KEY_FORGOTTEN, this attempt has stored nothing. Transport.change knows whether an earlier one may have.
  if (error.outcome !== "not_done" && error.reason !== "KEY_FORGOTTEN") return new OutcomeUnknownError(error.message, error.retryable);
  const refusal = new NotDoneError(error.reason, error.message, error.retryable);
  if (error.cause) refusal.causeCode = error.cause;
  if (error.durable) refusal.durable = error.durable;
  return refusal;
}

const foreign = new WeakMap<PerdureError, number>();

/** Marks an error as the answer of another program than Perdure, such as a proxy. */
export function markForeign(error: PerdureError, status: number): PerdureError {
  foreign.set(error, status);
  return error;
}

export function foreignStatus(error: PerdureError): number | undefined {
  return foreign.get(error);
}

/** Reports whether Perdure itself has refused a request for good. A proxy or a certificate can be mended while a loop waits. */
export function isRefusal(error: unknown): error is PerdureError {
  if (!(error instanceof PerdureError) || error.retryable) return false;
  if (error instanceof OutcomeUnknownError && error.cause instanceof PerdureError) return isRefusal(error.cause);
  return error.reason !== "UNAVAILABLE" && error.reason !== "TLS" && !foreign.has(error);
}

/** Gives a failure that does not end a loop to the program. */
export function report<T extends { id: bigint }>(onError: ((error: unknown, about?: T) => unknown) | undefined, error: unknown, about?: T): void {
  const failed = (failure: unknown) => {
    console.error("perdure: onError has failed:", failure);
  };
  try {
    if (onError) Promise.resolve(onError(error, about)).catch(failed);
    else console.error(about ? `perdure: message ${about.id}:` : "perdure:", error);
  } catch (failure) {
    failed(failure);
  }
}
