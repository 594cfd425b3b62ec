// Bugs in listing and changing jobs.
import { mutantsIn } from '../marked.ts';

export const actionMutants = [
  ...mutantsIn('src/features/groups/jobs.ts', [
    {
      name: 'job-list-skips-cursor',
      bug: 'a page omits the job at its cursor',
      at: '«row.offset >= from»',
      code: 'row.offset > from',
    },
    {
      name: 'job-time-is-now',
      bug: 'the time of a delayed job is the present',
      at: '«wallMs + fromNowMs»',
      code: 'wallMs',
    },
    {
      name: 'job-trusts-hint',
      bug: 'a wrong hint hides a dead letter',
      at: '«located === null»',
      code: 'located === null || (hint !== NONE && hint !== located)',
    },
    {
      name: 'job-run-needs-delay',
      bug: 'RUN refuses a waiting job',
      at: '«state !== JobState.HELD»',
      code: 'state === JobState.DELAYED',
    },
    {
      name: 'job-cancel-spares-held',
      bug: 'CANCEL has no effect on a held job',
      at: '«»schedule.cancel(offset);',
      code: 'if (state === JobState.HELD) return true',
    },
    {
      name: 'job-cancel-in-memory',
      bug: 'the cancel of a held job is not stored',
      at: '«»schedule.cancel(offset);',
      code: 'if (state === JobState.HELD) { group.get(offset).ending = Ending.CANCELED; return true; }',
    },
    {
      name: 'purge-spares-unread',
      bug: 'a purge leaves the jobs that the group has not read',
      at: '«schedule.purge(nextOffset)»',
      code: 'schedule.purge(group.next)',
    },
    {
      name: 'purge-counts-canceled',
      bug: 'a purge counts a canceled job that is still held',
      at: '«ending === Ending.CANCELED»;',
      code: 'false',
    },
  ]),
  ...mutantsIn('src/replica/modules/groups/group-rows.ts', [
    {
      name: 'purge-spares-delayed',
      bug: 'a purge leaves delayed jobs',
      at: '«this.#cancel(row)»;',
      code: 'row.state === RowState.DELAYED || this.#cancel(row)',
    },
  ]),
  ...mutantsIn('src/features/groups/dead-letters/waiting-letters.ts', [
    {
      name: 'job-handled-letter-waits',
      bug: 'a dead letter still waits after CHANGE_JOB',
      at: '«letters.outOfTurn.has(number)»',
      code: 'false',
    },
  ]),
  ...mutantsIn('src/features/groups/job-handlers.ts', [
    {
      name: 'job-list-no-default-limit',
      bug: 'the limit 0 lists 1,000 jobs',
      at: '«wire.JOBS_LISTED_DEFAULT»',
      code: '1000',
    },
    {
      name: 'job-error-for-all',
      bug: 'a list shows errors without the permission consume',
      at: '«page.jobs.map(withoutError)»',
      code: 'page.jobs',
    },
    {
      name: 'job-discards-lowest-offset',
      bug: 'DISCARD_DEAD starts at the lowest offset',
      at: '«»const { retried, left } =',
      code: "await dispatcher.waitingLetters.handleOne('discard', 0, -1); return { discarded: 1, left: 1 }",
    },
  ]),
];
