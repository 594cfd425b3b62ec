// Bugs in writing and retrying dead letters.
import { mutantsIn } from '../marked.ts';

export const deadLetterMutants = [
  ...mutantsIn('src/wire/dead-letter.ts', [
    {
      name: 'group-letter-drops-headers',
      bug: 'a dead letter loses the headers of its record',
      at: '«[...added, ...(record.headers ?? [])]»',
      code: 'added',
    },
    {
      name: 'group-letter-headers-last',
      bug: 'the added headers follow those of the record',
      at: '«[...added, ...(record.headers ?? [])]»',
      code: '[...(record.headers ?? []), ...added]',
    },
    {
      name: 'group-letter-drops-key',
      bug: 'a dead letter loses its key',
      at: 'return { ...«record»,',
      code: '{ ...record, key: null }',
    },
    {
      name: 'group-letter-drops-time',
      bug: 'a dead letter loses its client time',
      at: 'return { ...«record»,',
      code: '{ ...record, clientTime: 0 }',
    },
    {
      name: 'group-retry-keeps-added-headers',
      bug: 'a retried record has the headers of its dead letter',
      at: '«headers.slice(end)»',
      code: 'headers',
    },
    {
      name: 'group-retry-drops-own-headers',
      bug: 'a retried record loses its own dead-* headers',
      at: '«headers.slice(end)»',
      code: "headers.filter(([name]) => !name.startsWith('dead-'))",
    },
    {
      name: 'group-lost-record-called-whole',
      bug: 'dead-record is whole although the record is omitted',
      at: "«record === null» ? 'lost'",
      code: 'false',
    },
  ]),
  ...mutantsIn('src/features/groups/dead-letters/letters.ts', [
    {
      name: 'group-letter-drops-error',
      bug: 'dead-error is empty',
      at: '«row.error»',
      code: "''",
    },
    {
      name: 'group-retry-takes-any-letter',
      bug: 'a group retries the dead letters of other groups',
      at: '«facts.series !== series»',
      code: 'false',
    },
  ]),
  ...mutantsIn('src/features/groups/dead-letters/dead-letters.ts', [
    {
      name: 'group-dead-log-not-recreated',
      bug: 'a deleted dead-letter log is not created again',
      at: 'mayCreateLog: «!this.#hasDeadQueue»',
      code: 'false',
    },
  ]),
  ...mutantsIn('src/features/groups/dead-letters/waiting-letters.ts', [
    {
      name: 'group-retry-leaves-none',
      bug: 'RETRY_DEAD always reports left 0',
      at: '«Math.max(0, scan.end - scan.offset)»',
      code: '0',
    },
    {
      name: 'group-retried-job-without-key',
      bug: 'a retried job does not count toward its key',
      at: '«this.#originals.keyOf(letter)!»',
      code: 'NO_KEY',
    },
  ]),
  ...mutantsIn('src/features/dead-letters/writer.ts', [
    {
      name: 'group-dead-log-always-shared',
      bug: 'shares_dead_log 0 is ignored',
      at: 'SHARING_CHECK : «NO_BYTES»',
      code: 'SHARING_CHECK',
    },
  ]),
  ...mutantsIn('src/features/groups/slots.ts', [
    {
      name: 'group-dying-job-frees-key',
      bug: 'a job overtakes a dying job of its key',
      at: '«»if (slot.key !== null) this.#offer(',
      code: 'if (slot.row.state === 4 && slot.key?.slots[1]) this.#move(slot.key.slots[1], this.ready, 0)',
    },
  ]),
  ...mutantsIn('src/features/groups/jobs.ts', [
    {
      name: 'group-dying-job-purged',
      bug: 'PURGE_GROUP counts dying jobs',
      at: '«state === RowState.DYING» ||',
      code: 'false',
    },
  ]),
  ...mutantsIn('src/replica/modules/groups/group-rows.ts', [
    {
      name: 'group-dead-log-changes-while-dying',
      bug: 'dead_log can change while a job is dying',
      at: '«this.deaths».filter(',
      code: '[]',
    },
    {
      name: 'group-trim-loses-retried-job',
      bug: 'a trim removes retried jobs',
      at: 'const sizeBefore = this.size;«»',
      code: 'for (const row of this.#retried.values()) this.#remove(row, JobOutcome.LOST)',
    },
    {
      name: 'group-interrupted-after-death',
      bug: 'a retried job has the flag INTERRUPTED',
      at: '«»this.totals.retried++;',
      code: 'this.get(offset).wasInterrupted = true',
    },
  ]),
];
