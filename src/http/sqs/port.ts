// All that the HTTP side knows of Amazon SQS's protocol: which requests are its, and the front (src/sqs/)
// that serves them. The front is loaded at the first such request.
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Call } from '../call.ts';

export const SQS_TARGET_PREFIX = 'AmazonSQS.';

export interface SqsFront {
  /** Called before the request's client is identified. */
  prepare(request: IncomingMessage): void;
  serve(call: Call): Promise<void>;
  /** Answers with what `serve` has rejected with, or with an HttpError. Throws what is no refusal. */
  refuse(request: IncomingMessage, response: ServerResponse, error: unknown): void;
}

/** Whatever its path, since some SDKs post to the queue's URL. One of the XML protocol is known by its signature. */
export function isSqsRequest({ method, headers }: IncomingMessage): boolean {
  if (method !== 'POST') return false;
  const target = headers['x-amz-target'];
  if (target !== undefined) return String(target).startsWith(SQS_TARGET_PREFIX);
  return headers.authorization?.includes('/sqs/aws4_request') === true;
}
