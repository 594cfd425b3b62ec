// Bugs in the keys and ids of scheduled records.
import { mutantsIn } from '../marked.ts';

export const keyMutants = [
  ...mutantsIn('src/features/schedules/keyed.ts', [
    {
      name: 'schedule-key-leaves',
      bug: 'a key is forgotten when its record is appended',
      at: '«finishedKeys.find(hash)»',
      code: 'null',
    },
    {
      name: 'schedule-keys-global',
      bug: 'all logs share their keys',
      at: '«findKey(journal, identity.hash)»',
      code: 'findKey((journal.service[identity.hash] ??= journal), identity.hash)',
    },
    {
      name: 'repeat-hides-cancel',
      bug: 'a repeat lacks the flag CANCELED',
      at: '«wire.SCHEDULE_CANCELED»',
      code: '0',
    },
    {
      name: 'canceled-key-blocks-all',
      bug: 'a canceled key blocks other records after the window',
      at: '«kept?.fingerprint !== identity.fingerprint»',
      code: 'kept === null',
    },
    {
      name: 'replace-after-partial-append',
      bug: 'REPLACE succeeds if any old record is pending',
      at: '«ids.length === key.count»',
      code: 'ids.length > 0',
    },
    {
      name: 'schedule-key-any-owner',
      bug: 'a producer can replace the records of others',
      at: '«owners.get(id) !== by»',
      code: 'false',
    },
  ]),
  ...mutantsIn('src/features/schedules/finished-keys.ts', [
    {
      name: 'schedule-key-as-text',
      bug: 'keys are compared after decoding them as UTF-8',
      at: 'digestOf(«idempotencyKey»)',
      code: 'idempotencyKey.toString()',
    },
  ]),
  ...mutantsIn('src/wire/schedules/schedules.ts', [
    {
      name: 'schedule-key-ignores-flags',
      bug: 'the fingerprint omits AFTER',
      at: '«flags & SCHEDULE_AFTER»',
      code: '0',
    },
    {
      name: 'replace-in-fingerprint',
      bug: 'the fingerprint includes REPLACE',
      at: '«flags & SCHEDULE_AFTER»',
      code: 'flags',
    },
    {
      name: 'schedule-key-ignores-time',
      bug: 'the fingerprint omits the time',
      at: '{«time»}',
      code: '0',
    },
  ]),
  ...mutantsIn('src/features/schedules/core/schedule-index.ts', [
    {
      name: 'schedule-key-of-first-record',
      bug: 'the window starts when the first record is appended',
      at: '«»if (key !== null && table.keySlots[slot]',
      code: 'slot = table.find(firstId)',
    },
    {
      name: 'replace-keeps-old',
      bug: 'REPLACE does not cancel the old records',
      at: '«i < replaces.count»',
      code: 'false',
    },
  ]),
  ...mutantsIn('src/features/schedules/journal.ts', [
    {
      name: 'canceled-key-expires',
      bug: 'the key of a canceled record is forgotten after the window',
      at: '«key.due > nowMs»',
      code: 'false',
    },
  ]),
  ...mutantsIn('src/features/schedules/requests.ts', [
    {
      name: 'schedule-key-compares-batch',
      bug: 'the fingerprint covers the compressed bytes',
      at: 'identify(request, «records»)',
      code: 'request.batch',
    },
    {
      name: 'schedule-ignores-window',
      bug: 'keys have the default window',
      at: '«finishedKeys.setWindow(keyWindowMs)»',
      code: 'null',
    },
    {
      name: 'canceled-id-unknown',
      bug: 'a canceled id is forgotten',
      at: '«ScheduledState.CANCELED»',
      code: '0',
    },
    {
      name: 'cancel-key-counts-one',
      bug: 'a cancel by key counts one record',
      at: 'count: «ids.length»',
      code: '1',
    },
    {
      name: 'replace-always-flagged',
      bug: 'REPLACED is set although nothing was canceled',
      at: '«replaces === undefined» ? 0',
      code: '!wire.isReplace(request)',
    },
    {
      name: 'replace-cancels-first',
      bug: 'a REPLACE with an invalid time cancels the old records',
      at: '«»const { due, delayMs } = timingOf(',
      code: 'if (replaced.length > 0) appendCancel(journal, replaced)',
    },
    {
      name: 'fenced-replace-cancels',
      bug: 'a REPLACE that the fence refuses cancels the old records',
      at: '«»if (refusal !== null) throw refusal;',
      code: 'if (refusal === null) appendCancel(journal, old.ids)',
    },
  ]),
  ...mutantsIn('src/features/schedules/target.ts', [
    {
      name: 'scheduled-ids-in-memory',
      bug: "the offsets of appended ids are only in the leader's memory",
      at: '«»const history = runs &&',
      code: 'replica.knowsIds = true',
    },
  ]),
  ...mutantsIn('src/features/schedules/handlers.ts', [
    {
      name: 'scheduled-ids-in-memory',
      bug: "the offsets of appended ids are only in the leader's memory",
      at: '«offset !== null»',
      code: 'replica.knowsIds && offset !== null',
    },
    {
      name: 'trimmed-id-unknown',
      bug: 'a trim forgets the ids of its records',
      at: '«offset !== null»',
      code: 'offset !== null && offset >= replica.logStart',
    },
  ]),
];
