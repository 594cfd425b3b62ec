// Queue names, URLs and ARNs. Only the last part of a URL or ARN is used: it is the name of the queue's log.
import type { TLSSocket } from 'node:tls';
import { QUEUE_GROUP } from '../../wire/groups/groups.ts';
import { isNameText } from '../../wire/layout.ts';
import type { Call } from '../call.ts';
import { regionOf } from './credentials.ts';
import { noSuchQueue } from './errors.ts';
import type { Input } from './input.ts';

/** The group that makes a log a queue. */
export const GROUP = QUEUE_GROUP;
export const FIFO_SUFFIX = '.fifo';

const ACCOUNT = '000000000000';
const QUEUE_NAME = /^([\w-]{1,80}|[\w-]{1,75}\.fifo)$/;

/** Applies Amazon's naming rule, which is stricter than the rule for logs. */
export function isQueueName(name: string): boolean {
  return QUEUE_NAME.test(name);
}

export function urlOf({ request: { socket, headers } }: Call, name: string): string {
  const isSecure = (socket as TLSSocket).encrypted === true || headers['x-forwarded-proto'] === 'https';
  return `${isSecure ? 'https' : 'http'}://${headers.host}/${ACCOUNT}/${name}`;
}

export function arnOf({ request }: Call, name: string): string {
  return `arn:aws:sqs:${regionOf(request)}:${ACCOUNT}:${name}`;
}

/** Extracts the name from a queue URL or ARN. Returns null if it is not a valid log name. */
export function nameIn(address: string): string | null {
  const path = address.endsWith('/') ? address.slice(0, -1) : address;
  const name = path.slice(Math.max(path.lastIndexOf('/'), path.lastIndexOf(':')) + 1);
  return isNameText(name) ? name : null;
}

/** The log that a request is about. Throws SqsError. */
export function logOf(input: Input, parameter = 'QueueUrl'): string {
  const name = nameIn(input.requiredText(parameter));
  if (name === null) throw noSuchQueue();
  return name;
}
