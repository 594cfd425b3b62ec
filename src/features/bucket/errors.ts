// Bucket errors other than a failed request, which is a `StoreError`.
import { StoreError } from './store.ts';

/**
 * The bucket cannot be used, or cannot be used with this data directory. The message tells the operator what
 * to do.
 */
export class BucketError extends Error {
  override name = 'BucketError';
}

/**
 * An object is missing, is damaged, or does not continue the previous one. The cause may be that a newer base
 * has replaced it.
 */
export class BadObjectError extends BucketError {
  static readonly ADVICE =
    'put the object back, or restore the rest with "sidelog restore URL --accept-loss"';

  constructor(key: string, problem: string) {
    super(`${key} ${problem}`);
  }
}

/** Another node has taken the bucket over. */
export class FencedError extends BucketError {}

/**
 * Another node has started on the prefix while this node's newest objects were missing. The bucket may therefore
 * lack entries that this node has uploaded.
 */
export class DivergedError extends FencedError {}

/** A standby has found a newer pack than the one that allowed its takeover. */
export class OwnerActiveError extends BucketError {}

/** A log's files lack the requested data: the log was trimmed or deleted concurrently, or is damaged. */
export class LocalReadError extends BucketError {}

/** The operation was cancelled by a call to `end`. */
export class EndedError extends Error {
  override name = 'EndedError';
}

/** No node has uploaded anything to the prefix. */
export class NoNodeError extends BucketError {}

/** For a request whose failure does not matter. Rethrows any other error. */
export function unlessStoreError(error: unknown): void {
  if (!(error instanceof StoreError)) throw error;
}
