// The ports through which a forward reaches its target. The real implementations are in
// src/features/forwards/targets/, and the simulator has its own.
//
// Every call settles within the upstream's timeout. A rejection means that there was no response, and is
// retried forever. Its message is shown in status and in the server's log, so it must not contain a secret.
import type { Logs } from '../../wire/session/logs.ts';
import type { TargetDriver } from './drivers.ts';
import type { RunnerPorts } from './runner.ts';
import type { SenderParts } from './sender.ts';
import type { ForwardSettings } from './settings.ts';
import type { Writer } from '../../wire/bytes.ts';
import type { Op } from '../../wire/ops.ts';

/** A record of the forwarded log. Its bytes must not be changed. */
export interface SourceRecord {
  readonly offset: number;
  /** Unix ms. */
  readonly appendTime: number;
  /** Unix ms; 0 = unset. */
  readonly clientTime: number;
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly headers: readonly (readonly [string, Buffer])[];
}

/** What one HTTP request carries. */
export interface Delivery {
  readonly forward: string;
  /** In hex. */
  readonly logUid: string;
  /** At least one, with consecutive offsets. */
  readonly records: readonly SourceRecord[];
  /** The log_uid from before a restore or undelete. It replaces `logUid` in the idempotency key. */
  readonly keySeed?: string | undefined;
  /** The idempotency key stored in a dead letter. A key in the record's own headers takes precedence. */
  readonly key?: string | undefined;
}

export interface HttpAnswer {
  /** The HTTP status, or UNSENDABLE. */
  readonly status: number;
  /** From `Retry-After`; 0 = none. */
  readonly retryAfterMs: number;
  /** The start of the body (at most 1 KiB) without secrets. For UNSENDABLE, the reason. */
  readonly text: string;
  /**
   * True for a 2xx response whose body reports that part of the request was rejected. `text` then holds that
   * report.
   */
  readonly isPartial?: boolean | undefined;
}

/**
 * A pseudo-status for records that cannot be turned into a valid request, for example because a path escapes
 * the target's prefix. Nothing was sent. It is treated like 400.
 */
export const UNSENDABLE = 0;

export interface HttpUpstream {
  readonly kind: 'http';
  /**
   * Returns a predicate for the records that may share a request that starts with `first`. Called only if
   * joining is enabled.
   */
  joinsWith(first: SourceRecord): (next: SourceRecord) => boolean;
  /** Builds, signs and sends one request. The same delivery gives the same idempotency key. */
  send(delivery: Delivery): Promise<HttpAnswer>;
  /** The idempotency key that `send` gives this delivery. */
  keyOf?(delivery: Delivery): string;
  /** Rejects the `send` call for this same object, if it is still in flight. */
  abort?(delivery: Delivery): void;
  /** Rejects all in-flight requests. Called once, at shutdown. */
  close(): void;
}

/** How far an upstream log has received the records of one origin. */
export interface UpstreamCursor {
  /** The next offset of the source log. */
  readonly next: number;
  /** The fingerprint that the sender stored with the cursor. */
  readonly check: Buffer;
}

export interface CursorAppend {
  readonly origin: string;
  /** The cursor that the upstream must have; null = none. */
  readonly expected: number | null;
  readonly next: number;
  readonly check: Buffer;
  /** One batch without a producer. If it is empty, only the cursor moves. */
  readonly batch: Buffer;
}

export type CursorAnswer =
  | { readonly outcome: 'appended' }
  /** The stored cursor is not `expected`. Nothing was appended. */
  | { readonly outcome: 'mismatch'; readonly cursor: UpstreamCursor | null }
  /**
   * The upstream will never accept this batch unchanged: it is too large, is corrupt, or uses an unsupported
   * compression.
   */
  | BatchRefusal;

export interface BatchRefusal {
  readonly outcome: 'refused';
  readonly reason: string;
  /** True if a record's content is the cause, so that the upstream would accept another batch of this size. */
  readonly isAboutContent?: boolean;
}

export interface SidelogUpstream {
  readonly kind: 'sidelog';
  /** True if the last `identify` found a compacted log. */
  readonly isCompacted?: boolean;
  /** Called once, before any request. `logs` is this node's typed service, with the server's identity. */
  attach?(logs: Logs): void;
  /** The log_uid of the target log, in hex. Later appends go to that log or reject. */
  identify(): Promise<string>;
  /** Whether the target log is or was a mirror, and so has records without their cursors. */
  wasMirror?(): Promise<boolean>;
  /** The stored cursor of an origin; null = none. Changes nothing. */
  cursor(origin: string): Promise<UpstreamCursor | null>;
  append(request: CursorAppend): Promise<CursorAnswer>;
  /** Rejects all in-flight requests. Called once, at shutdown. */
  close(): void;
}

/** It brings its own senders (kafka-target/), so that only a node with such a forward loads them. */
export interface KafkaUpstream {
  readonly kind: 'kafka';
  createDriver(parts: SenderParts, ports: RunnerPorts): TargetDriver;
  /** Rejects all in-flight requests. Called once, at shutdown. */
  close(): void;
}

export type Upstream = HttpUpstream | SidelogUpstream | KafkaUpstream;

/** One forward, as passed to the engine. */
export interface Forward {
  readonly settings: ForwardSettings;
  readonly upstream: Upstream;
  /**
   * Returns the forward's current client certificate, in PEM. Throws RangeError while the certificate files
   * are invalid.
   */
  readonly certificate?: (() => string) | undefined;
}

/** Resolves with copies of the response's frames. Rejects with ProtocolError, and never retries. */
export type SendRequest = (op: Op, write: (w: Writer) => void) => Promise<Buffer[]>;

/** How a mirror reaches its source. */
export interface SessionUpstream {
  /** All requests of `work` use one connection. Rejects with ForwardError if none can be established. */
  session(work: (send: SendRequest) => Promise<void>): Promise<void>;
  close(): void;
}
