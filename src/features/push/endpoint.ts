// The port through which a push reaches the application. http-endpoint.ts implements it.
//
// Invariant: no error message and no `text` contains a secret.
import type { LogRecord } from '../../client/types.ts';

export interface PushedJob {
  readonly log: string;
  readonly group: string;
  readonly record: LogRecord;
  /** See wire/groups/id-salt.ts. Empty if the job has none. */
  readonly idSalt: string;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  readonly maxAttempts: number;
}

export interface RequestLimits {
  readonly connectMs: number;
  /** How long to wait for the response. */
  readonly timeoutMs: number;
  /** If false, only as much of the response body is kept as an error message needs. */
  readonly keepsResults: boolean;
  /** Reading `signal` is expensive, because a job creates it on first use. */
  readonly job: { readonly signal: AbortSignal };
}

export interface PushResponse {
  readonly status: number;
  /** From `Retry-After`; null if the response has no such header. */
  readonly retryAfterMs: number | null;
  /** The response has the header `Sidelog-Job: dead`. */
  readonly isDead: boolean;
  readonly contentType: string | undefined;
  /** A body that is too large for a result is truncated just above that limit. */
  readonly body: Buffer;
  /** The start of the body as one printable line. */
  text(): string;
}

/** The application has certainly not seen the request. */
export class NotSent extends Error {
  override name = 'NotSent';
  /** False if `Endpoint.probe` succeeds despite this failure. */
  readonly failsProbe: boolean;

  constructor(message: string, failsProbe = true) {
    super(message);
    this.failsProbe = failsProbe;
  }
}

export interface Endpoint {
  /** Opens a connection and closes it without a request. Rejects with NotSent. */
  probe(signal: AbortSignal): Promise<void>;
  /**
   * Rejects with NotSent, or with another error if the request may have arrived: UpstreamTimeout for a timeout.
   * An incomplete 2xx response is an error too, because its handler may not have finished.
   */
  post(job: PushedJob, limits: RequestLimits): Promise<PushResponse>;
  close(): void;
}
