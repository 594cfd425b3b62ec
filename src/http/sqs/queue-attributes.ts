// Converts queue attributes to changes of the queue's group and log, and converts their settings back to
// attributes.
import { parseJson } from '../../wire/json-shapes.ts';
import type { Call } from '../call.ts';
import { GROUP_SETTING_TABLE } from '../../wire/groups/group-setting-table.ts';
import type { GroupChanges } from '../../wire/groups/group-settings.ts';
import { ATTEMPTS_MAX } from '../../wire/groups/groups.ts';
import { invalidValue, SqsError, shown, unsupported } from './errors.ts';
import { FAIR, MAX_IN_FLIGHT_PER_GROUP } from './fairness.ts';
import { integerOf } from './input.ts';
import { arnOf, nameIn } from './names.ts';
import type { Queue } from './queue.ts';
import {
  CHOICE_LABELS,
  findQueue,
  LABEL_PREFIX,
  NUMBER_LABELS,
  VISIBILITY_SECONDS_MAX,
  ZERO_VISIBILITY_LEASE_MS,
} from './queue.ts';

/** The changes that a request asks for. Omitted settings are unchanged. */
export interface QueueChanges {
  readonly group: { -readonly [Key in keyof GroupChanges]: GroupChanges[Key] };
  readonly labels: Record<string, string>;
  /** Labels to add or, with null, to remove. They make no difference to how the queue behaves. */
  readonly markers: Record<string, string | null>;
  retainMs?: number;
}

export const NO_REDRIVE = { maxAttempts: ATTEMPTS_MAX, deadLog: '', sharesDeadLog: false } as const;

const RETENTION_SECONDS = { min: 60, max: 1_209_600 };
/** Amazon's default. It is reported for a log without a retention period, because clients expect a number. */
const RETENTION_SECONDS_SHOWN = 345_600;
const RECEIVE_COUNT = { min: 1, max: 1_000, fallback: 10 };

const NO_ENCRYPTION = 'sidelog does not encrypt what it stores, so encrypt the volume';
const NO_POLICIES = 'permissions are granted in the file of --policy';

/** Attributes that are accepted only with a value that disables them. */
const UNSUPPORTED: ReadonlyMap<string, { readonly off: RegExp; readonly why: string }> = new Map([
  ['Policy', { off: /^$/, why: NO_POLICIES }],
  ['RedriveAllowPolicy', { off: /^(\{\s*"redrivePermission"\s*:\s*"allowAll"\s*\})?$/, why: NO_POLICIES }],
  ['KmsMasterKeyId', { off: /^$/, why: NO_ENCRYPTION }],
  ['KmsDataKeyReusePeriodSeconds', { off: /^(300)?$/, why: NO_ENCRYPTION }],
  ['SqsManagedSseEnabled', { off: /^false$/i, why: NO_ENCRYPTION }],
]);

/**
 * Unsupported attributes whose accepted value must read back, because Terraform waits until it does. An empty
 * label marks each as set. The label names are short, to fit the space that tags leave free.
 */
const MARKED: ReadonlyMap<string, { readonly label: string; readonly value: string }> = new Map([
  ['RedriveAllowPolicy', { label: 'AllowAll', value: '{"redrivePermission":"allowAll"}' }],
  ['KmsDataKeyReusePeriodSeconds', { label: 'KeyReuse', value: '300' }],
]);

/** Attribute names that a client may request even if the queue has no value for them. */
export const OPTIONAL_ATTRIBUTES: ReadonlySet<string> = new Set([
  'RedrivePolicy',
  'FifoQueue',
  ...Object.keys(CHOICE_LABELS),
  ...UNSUPPORTED.keys(),
]);

/** Throws SqsError. */
export function parseAttributes(attributes: ReadonlyMap<string, string>, isFifo: boolean): QueueChanges {
  const changes: QueueChanges = { group: {}, labels: {}, markers: {} };
  for (const [given, value] of attributes) {
    const name = given.trim();
    if (name === 'VisibilityTimeout') {
      const seconds = numberOf(name, value, { min: 0, max: VISIBILITY_SECONDS_MAX });
      changes.group.leaseMs = seconds * 1000 || ZERO_VISIBILITY_LEASE_MS;
    } else if (name === 'MessageRetentionPeriod') {
      changes.retainMs = numberOf(name, value, RETENTION_SECONDS) * 1000;
    } else if (name === 'RedrivePolicy') {
      Object.assign(changes.group, parseRedrivePolicy(value));
    } else if (name === FAIR) {
      if (!/^(true|false)$/i.test(value)) throw wrongValue(name, 'expected true or false');
      changes.group.fair = value.toLowerCase() === 'true';
    } else if (name === MAX_IN_FLIGHT_PER_GROUP) {
      changes.group.maxHeldPerKey = numberOf(name, value, GROUP_SETTING_TABLE.maxHeldPerKey);
    } else if (name === 'FifoQueue') {
      if (value.toLowerCase() !== String(isFifo)) throw wrongValue(name, `it is ${isFifo} for this queue`);
    } else if (UNSUPPORTED.has(name)) {
      const { off, why } = UNSUPPORTED.get(name)!;
      if (!off.test(value)) throw unsupported(`The attribute ${name} is not supported: ${why}.`);
      const marked = MARKED.get(name);
      if (marked !== undefined) changes.markers[LABEL_PREFIX + marked.label] = value === '' ? null : '';
    } else {
      changes.labels[LABEL_PREFIX + name] = labelOf(name, value, isFifo);
    }
  }
  return changes;
}

function labelOf(name: string, value: string, isFifo: boolean): string {
  if (Object.hasOwn(NUMBER_LABELS, name)) {
    const number = numberOf(name, value, NUMBER_LABELS[name as keyof typeof NUMBER_LABELS]);
    if (isFifo && name === 'DelaySeconds' && number > 0) throw noDelays();
    return String(number);
  }
  if (!isFifo || !Object.hasOwn(CHOICE_LABELS, name)) throw unknownAttribute(name);
  const choices: readonly string[] = CHOICE_LABELS[name as keyof typeof CHOICE_LABELS];
  const choice = choices.find((one) => one.toLowerCase() === value.toLowerCase());
  if (choice === undefined) throw wrongValue(name, `expected ${choices.join(' or ')}`);
  return choice;
}

function numberOf(name: string, value: string, { min, max }: { min: number; max: number }): number {
  const number = integerOf(value);
  if (number >= min && number <= max) return number;
  throw wrongValue(name, `expected a whole number from ${min} to ${max}`);
}

function wrongValue(name: string, reason: string): SqsError {
  return new SqsError('InvalidAttributeValue', `Invalid value for the parameter ${name}: ${reason}.`);
}

function noDelays(): SqsError {
  return unsupported('A FIFO queue cannot have DelaySeconds here: use a standard queue for delays.');
}

export function unknownAttribute(name: string): SqsError {
  return new SqsError('InvalidAttributeName', `Unknown Attribute ${shown(name)}.`);
}

const POLICY_LENGTH_MAX = 1_024;

function parseRedrivePolicy(text: string): GroupChanges {
  const wrong = (reason: string): SqsError => invalidValue('RedrivePolicy', text, reason);
  const policy = text.length > POLICY_LENGTH_MAX ? undefined : parseJson(text || '{}');
  if (typeof policy !== 'object' || policy === null || Array.isArray(policy)) {
    throw wrong('Redrive policy is not a valid JSON map.');
  }
  if (Object.keys(policy).length === 0) return NO_REDRIVE;
  const { min, max, fallback } = RECEIVE_COUNT;
  const { deadLetterTargetArn: arn, maxReceiveCount = fallback, ...rest } = policy as Record<string, unknown>;
  if (Object.keys(rest).length > 0) throw wrong('It has only deadLetterTargetArn and maxReceiveCount.');
  const deadLog = typeof arn === 'string' ? nameIn(arn) : null;
  if (deadLog === null) throw wrong('deadLetterTargetArn must be the ARN of a queue.');
  const maxAttempts = integerOf(maxReceiveCount);
  if (maxAttempts >= min && maxAttempts <= max) return { maxAttempts, deadLog, sharesDeadLog: true };
  throw wrong(`maxReceiveCount must be >= ${min} and <= ${max}.`);
}

/**
 * Rejects if the changes name a dead-letter queue that does not exist or has a different type (FIFO or
 * standard).
 */
export async function checkRedrive(call: Call, { group }: QueueChanges, isFifo: boolean): Promise<void> {
  if (!group.deadLog) return;
  const target = await findQueue(call, group.deadLog);
  if (target?.isFifo === isFifo) return;
  const reason =
    target === null
      ? 'Dead letter target does not exist.'
      : 'Dead-letter queue must be same type of queue as the source.';
  throw invalidValue('RedrivePolicy', arnOf(call, group.deadLog), reason);
}

/** The attributes that can be derived from the group's settings and labels. */
export function settingAttributes(call: Call, queue: Queue): Record<string, string | number> {
  const attributes: Record<string, string | number> = {
    QueueArn: arnOf(call, queue.name),
    VisibilityTimeout: queue.visibilitySeconds,
    SqsManagedSseEnabled: 'false',
  };
  for (const name of keysOf(NUMBER_LABELS)) attributes[name] = queue.number(name);
  for (const [name, { label, value }] of MARKED)
    if (queue.label(label) !== undefined) attributes[name] = value;
  if (queue.isFifo) {
    attributes.FifoQueue = 'true';
    for (const name of keysOf(CHOICE_LABELS)) attributes[name] = queue.choice(name);
  }
  if (queue.deadLetterQueue !== null) {
    attributes.RedrivePolicy = JSON.stringify({
      deadLetterTargetArn: arnOf(call, queue.deadLetterQueue),
      maxReceiveCount: queue.config.settings.maxAttempts,
    });
  }
  return attributes;
}

export function retentionSecondsOf(retainMs: number): number {
  return Math.floor(retainMs / 1000) || RETENTION_SECONDS_SHOWN;
}

function keysOf<T extends object>(table: T): (keyof T)[] {
  return Object.keys(table) as (keyof T)[];
}
