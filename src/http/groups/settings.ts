// The settings of a group in the bodies of PUT and PATCH.
import * as limits from '../../wire/group-settings.ts';
import * as wire from '../../wire/groups.ts';
import { NAME_SIZE_MAX } from '../../wire/limits.ts';
import { From } from '../../wire/ops.ts';
import type { NewGroup } from '../../wire/session/logs.ts';
import type { Field } from '../fields.ts';
import { flag, oneOf, text, whole, wholeOrZero } from '../fields.ts';

const OFFSET = whole('An offset.');
const END = oneOf('The first record that the log has, or the next one to come.', ['earliest', 'next']);

const START: Field<Pick<NewGroup, 'from' | 'value'>> = {
  schema: {
    description: 'Where a new group starts; earliest by default.',
    oneOf: [END.schema, OFFSET.schema],
  },
  expected: '"earliest", "next" or an offset',
  read(given) {
    if (END.read(given) !== undefined) return { from: given === 'next' ? From.NEXT : From.EARLIEST };
    const value = OFFSET.read(given);
    return value === undefined ? undefined : { from: From.OFFSET, value };
  },
};

const LABELS: Field<limits.LabelChanges> = {
  schema: {
    type: 'object',
    propertyNames: { minLength: 1 },
    additionalProperties: { type: ['string', 'null'] },
    description:
      `Notes of your own, at most ${limits.LABELS_MAX} with ${limits.LABELS_SIZE_MAX} bytes together. ` +
      'null removes one, and those that are not named stay.',
  },
  expected: 'an object whose values are strings or null, and whose keys are not empty',
  read(given) {
    if (typeof given !== 'object' || given === null || Array.isArray(given)) return undefined;
    const fits = Object.entries(given).every(
      ([key, value]) => key !== '' && (value === null || typeof value === 'string'),
    );
    return fits ? (given as limits.LabelChanges) : undefined;
  },
};

const CHANGEABLE = {
  leaseMs: whole(
    'How long a claim holds unless it is extended (the visibility timeout); 30,000 by default.',
    wire.LEASE_MS_MIN,
    wire.LEASE_MS_MAX,
  ),
  maxAttempts: whole('After so many a record becomes a dead letter; 10 by default.', 1, wire.ATTEMPTS_MAX),
  delayMs: whole(
    'The wait before the second attempt, which then doubles; 1,000 by default.',
    0,
    wire.DELAY_MS_MAX,
  ),
  maxDelayMs: whole('The longest wait between attempts; 300,000 by default.', 0, wire.DELAY_MS_MAX),
  deadLog: text(
    'The log that takes the dead letters; LOG.GROUP.dead by default.',
    new RegExp(`^[A-Za-z0-9_-][A-Za-z0-9._-]{0,${NAME_SIZE_MAX - 1}}$`),
    'the name of a log',
    String,
  ),
  paused: flag('No record is handed out; those in work can be finished. False by default.'),
  maxHeld: whole(
    'Records in work at once, over all workers; 0 (default) = no limit.',
    0,
    wire.OPEN_PER_GROUP_MAX,
  ),
  rateLimit: whole(
    'Attempts that may begin within ratePerMs; 0 (default) = no limit.',
    0,
    limits.RATE_LIMIT_MAX,
  ),
  ratePerMs: whole(
    'The span of rateLimit; 1,000 by default.',
    limits.RATE_PER_MS_MIN,
    limits.RATE_PER_MS_MAX,
  ),
  timeoutMs: wholeOrZero(
    'So long after its claim a lease is not extended any more; 0 (default) = never.',
    wire.LEASE_MS_MIN,
    limits.ATTEMPT_TIMEOUT_MS_MAX,
  ),
  isolation: flag('A record that may be what kills workers is run with no other beside it. True by default.'),
  sharesDeadLog: flag('The dead-letter log may hold the letters of other logs too. False by default.'),
};

/** As every answer shows them. */
export const GROUP_SETTINGS = {
  byKey: flag('Records with the same key are worked one at a time, in order. False by default.'),
  ...CHANGEABLE,
};

export const GROUP_FIELDS = { ...GROUP_SETTINGS, labels: LABELS, from: START };
export const CHANGE_FIELDS = { ...CHANGEABLE, labels: LABELS };
