// Bugs in job searches and bulk actions.
import { mutantsIn } from '../marked.ts';

export const searchMutants = [
  ...mutantsIn('src/features/groups/search/filter.ts', [
    {
      name: 'search-ignores-task',
      bug: 'a search ignores its task condition',
      at: '«isWanted(this.#task, task)»',
      code: 'true',
    },
    {
      name: 'search-last-task',
      bug: 'the last task header counts',
      at: '«content.headers».find',
      code: 'content.headers.toReversed()',
    },
    {
      name: 'search-ignores-reason',
      bug: 'a search does not fall back to the reason',
      at: '«job.error || job.reason»',
      code: 'job.error',
    },
    {
      name: 'search-case-sensitive',
      bug: 'the error condition is not converted to lower case',
      at: '«error?.toLowerCase()»',
      code: 'error',
    },
    {
      name: 'search-ignores-states',
      bug: 'a search ignores its states',
      at: 'this.#states = «states»;',
      code: '63',
    },
    {
      name: 'search-ignores-cause',
      bug: 'any cause matches',
      at: '«causeOf(job) === this.#cause»',
      code: "causeOf(job) !== ''",
    },
    {
      name: 'search-no-append-time',
      bug: 'a found job has no append time',
      at: '«record!.appendTime»',
      code: '0',
    },
  ]),
  ...mutantsIn('src/features/groups/search/pages.ts', [
    {
      name: 'search-truncates-at-limit',
      bug: 'a key of 1,024 bytes is flagged as truncated',
      at: '«key.length > wire.SHOWN_SIZE_MAX»',
      code: 'key.length >= 1024',
    },
    {
      name: 'search-empty-cause',
      bug: 'jobs without an error count under an empty cause',
      at: "«cause !== ''»",
      code: 'true',
    },
  ]),
  ...mutantsIn('src/features/groups/search/handlers.ts', [
    {
      name: 'search-later-deaths',
      bug: 'a search lists jobs that died after its first page',
      at: 'if («isFirst») cursor.letterEnd',
      code: 'true',
    },
    {
      name: 'search-later-records',
      bug: 'a search lists records that were appended after its first page',
      at: 'Math.min(«cursor.end»,',
      code: 'Infinity',
    },
    {
      name: 'search-any-group',
      bug: "a group accepts another group's selection",
      at: '«token.series === group.series»',
      code: 'true',
    },
    {
      name: 'search-tokens-in-memory',
      bug: "cursors are only in the leader's memory",
      at: '«»const scan = new PageScan(',
      code: 'if (!(jobs.hasCursors ||= isFirst)) return refuseStale(leader)',
    },
  ]),
  ...mutantsIn('src/features/groups/dead-letters/waiting-letters.ts', [
    {
      name: 'search-retries-twice',
      bug: 'a repeated selection retries its dead letters again',
      at: '«view.waitingAt(chunk, offset)»',
      code: 'readLetter(this.#group, chunk, offset)',
    },
  ]),
  ...mutantsIn('src/features/groups/jobs.ts', [
    {
      name: 'search-runs-waiting',
      bug: 'RUN counts waiting jobs as changed',
      at: '«this.byState(offset).state === JobState.DELAYED»',
      code: 'true',
    },
  ]),
];
