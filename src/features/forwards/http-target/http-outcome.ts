// Sends one request to an HTTP endpoint and classifies the response as delivered, rejected or failed.
import type { Rejection } from '../../../replica/modules/forwards/forward-redrive.ts';
import { PARTLY_ACCEPTED } from '../dead-letters/letter-format.ts';
import type { Failure } from '../retries.ts';
import { FORWARD_DEFAULTS, type ForwardSettings } from '../settings.ts';
import { type Delivery, type HttpAnswer, type HttpUpstream, UNSENDABLE } from '../upstream.ts';
import { UpstreamTimeout } from '../../../outbound/timeout.ts';

export const TOO_LARGE = 413;
const TOO_MANY_REQUESTS = 429;

export interface Failed {
  readonly kind: 'failed';
  readonly failure: Failure;
  /** The upstream's HTTP status, or null if there was no response. */
  readonly status: number | null;
  /** True if a smaller request might succeed. */
  readonly isOverload: boolean;
}

export type Outcome =
  | { readonly kind: 'delivered' }
  /** Retrying the same request would get the same response. */
  | { readonly kind: 'rejected'; readonly rejection: Rejection }
  | Failed;

export const DELIVERED: Outcome = { kind: 'delivered' };

/** Never rejects. */
export async function deliver(
  upstream: HttpUpstream,
  delivery: Delivery,
  { deadStatuses = FORWARD_DEFAULTS.deadStatuses }: ForwardSettings,
): Promise<Outcome> {
  let answer: HttpAnswer;
  try {
    answer = await upstream.send(delivery);
  } catch (error) {
    return unanswered(error as Error);
  }
  const { status, text, retryAfterMs } = answer;
  if (status >= 200 && status < 300) {
    return answer.isPartial === true ? rejected(PARTLY_ACCEPTED, String(status), text) : DELIVERED;
  }
  if (status === UNSENDABLE) return rejected('unsendable', '', text);
  const canShrink = status === TOO_LARGE && delivery.records.length > 1;
  if (canShrink || deadStatuses.includes(status)) return rejected('refused', String(status), text);
  const message = `the upstream answered ${status}${hintFor(status)}`;
  const failure: Failure = { kind: 'retrying', message, quote: text, pauseMsMin: retryAfterMs };
  return { kind: 'failed', failure, status, isOverload: status === TOO_MANY_REQUESTS };
}

export function rejected(reason: string, status: string, answer: string): Outcome {
  return { kind: 'rejected', rejection: { reason, status, answer } };
}

export function unanswered(error: Error): Failed {
  const failure: Failure = { kind: 'retrying', message: error.message };
  return { kind: 'failed', failure, status: null, isOverload: error instanceof UpstreamTimeout };
}

function hintFor(status: number): string {
  if (status >= 300 && status < 400) return ' (redirects are not followed: name the final URL as the target)';
  return status === 401 || status === 403 ? " (check the forward's tokenFile or headersFile)" : '';
}
