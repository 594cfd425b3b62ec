// Bugs in crons.
import { mutantsIn } from '../marked.ts';

export const cronMutants = [
  ...mutantsIn('src/features/cron/leader.ts', [
    {
      name: 'cron-early',
      bug: 'a run is appended half a second before its due time',
      at: 'const nowMs = «this.#ports.nowMs()»;',
      code: 'Date.now() + 500',
    },
    {
      name: 'cron-never-skips',
      bug: 'skip_while is ignored',
      at: '«unfinishedRuns(this.#replica, row).length > 0»',
      code: 'false',
    },
    {
      name: 'cron-obeys-fence',
      bug: 'a fence blocks runs',
      at: '«replica.overlay.stream.closed»',
      code: 'replica.overlay.fence > 0',
    },
    {
      name: 'cron-ignores-budget',
      bug: 'runs are appended to a full log',
      at: '«admitsRecords(replica, record.length + RUN_OVERHEAD_SIZE)»',
      code: 'true',
    },
    {
      name: 'cron-timer-in-memory',
      bug: 'only SET_CRON starts the timer',
      at: '«»this.#include(row); this.tick();',
      code: 'this.hasTimer = true',
    },
    {
      name: 'cron-timer-in-memory',
      bug: 'only SET_CRON starts the timer',
      at: '«»if (condition.writes !== 0) return;',
      code: 'if (!this.hasTimer) return',
    },
  ]),
  ...mutantsIn('src/features/cron/runs.ts', [
    {
      name: 'cron-missed-not-counted',
      bug: 'missed due times are not counted',
      at: 'missed: «count» };',
      code: '0',
    },
    {
      name: 'cron-earliest-overdue',
      bug: 'a late run has the earliest overdue time',
      at: '«count === 0»',
      code: 'true',
    },
    {
      name: 'cron-loses-headers',
      bug: 'a run lacks the headers of its record',
      at: '«content.headers»',
      code: '[]',
    },
    {
      name: 'cron-missed-zero',
      bug: 'a punctual run has the header sidelog-cron-missed',
      at: '«run.missed > 0»',
      code: 'true',
    },
    {
      name: 'cron-ignores-delayed',
      bug: 'a delayed job counts as finished',
      at: '«RowState.DYING»',
      code: 'RowState.DELAYED',
    },
    {
      name: 'cron-waits-for-backlog',
      bug: 'any unfinished job causes a skip',
      at: '«!group.isFinished(offset)»',
      code: 'group.lowestOffset <= offset',
    },
    {
      name: 'cron-ignores-new-zone',
      bug: 'a new zone is not a change',
      at: '«a.zone === b.zone»',
      code: 'true',
    },
  ]),
  ...mutantsIn('src/features/cron/unfinished.ts', [
    {
      name: 'cron-tracks-last-run',
      bug: 'only the last run causes a skip',
      at: '«modules.view(CRONS).overlapsOf(row.name)»',
      code: '[]',
    },
  ]),
  ...mutantsIn('src/features/cron/requests.ts', [
    {
      name: 'cron-change-resets',
      bug: 'a new schedule resets the counters and the last run',
      at: 'if («old === undefined») return',
      code: 'true',
    },
    {
      name: 'cron-change-drops-overdue',
      bug: 'a new schedule does not count overdue times',
      at: '«overdueCount(old, nowMs)»',
      code: '0',
    },
    {
      name: 'cron-always-replans',
      bug: 'a new record moves next_due',
      at: 'const progress = «isSameSchedule»',
      code: 'false',
    },
    {
      name: 'cron-manual-counts',
      bug: 'a manual run counts in runs',
      at: '«»const overlap = {',
      code: 'progress.runs++',
    },
    {
      name: 'cron-ignores-new-record',
      bug: 'a new record is not a change',
      at: '«old.record.equals(request.record)»',
      code: 'true',
    },
    {
      name: 'cron-ignores-new-group',
      bug: 'a new skip_while is not a change',
      at: '«old.skipWhile === skipWhile»',
      code: 'true',
    },
    {
      name: 'cron-reserved-header',
      bug: 'only the exact header sidelog-cron is reserved',
      at: '«name.startsWith(wire.CronHeader.NAME)»',
      code: "name === 'sidelog-cron'",
    },
    {
      name: 'cron-no-count-limit',
      bug: 'a log accepts more than 1,000 crons',
      at: '«others.length >= wire.CRONS_MAX»',
      code: 'false',
    },
    {
      name: 'cron-no-size-limit',
      bug: 'the records of crons have no total limit',
      at: '«size + row.record.length»',
      code: '0',
    },
    {
      name: 'cron-replacement-counts',
      bug: 'a replaced cron counts against the limits',
      at: '«row.name !== name»',
      code: 'true',
    },
    {
      name: 'cron-locale-order',
      bug: 'crons are sorted without regard to case',
      at: '«a.name < b.name»',
      code: 'a.name.localeCompare(b.name) < 0',
    },
    {
      name: 'cron-name-obeys-after',
      bug: 'after applies to a named cron',
      at: '«row.name === name»',
      code: 'row.name === name && row.name > after',
    },
    {
      name: 'cron-outlives-log',
      bug: 'a new log inherits the crons of its name',
      at: '«»const table = replica.modules.view(CRONS);',
      code:
        'for (const row of (replica.context[replica.name] ??= [...replica.modules.view(CRONS).rows()])) ' +
        'if (!replica.modules.view(CRONS).size) replica.modules.stage(CRONS, { type: 1, row })',
    },
  ]),
  ...mutantsIn('src/features/cron/service.ts', [
    {
      name: 'cron-without-produce',
      bug: 'an administrator needs no permission to produce',
      at: '«appends» && request.isAdmin',
      code: 'false',
    },
  ]),
  ...mutantsIn('src/features/cron/expression.ts', [
    {
      name: 'cron-any-step',
      bug: 'a step has no upper limit',
      at: '«step > rule.max + 1»',
      code: 'false',
    },
    {
      name: 'cron-needs-both-days',
      bug: 'both day fields must always match',
      at: '«isDay || isWeekday»',
      code: 'isDay && isWeekday',
    },
    {
      name: 'cron-star-step-restricts',
      bug: 'a day field such as */2 does not count as starting with *',
      at: "«field.startsWith('*')»",
      code: "field === '*'",
    },
    {
      name: 'cron-seven-is-saturday',
      bug: 'the weekday 7 is Saturday',
      at: '«value % 7»',
      code: 'Math.min(value, 6)',
    },
    {
      name: 'cron-step-without-range',
      bug: 'N/STEP matches only N',
      at: '«stepText !== undefined»',
      code: 'false',
    },
    {
      name: 'cron-always-fixed-time',
      bug: 'a skipped time is due even if its minute starts with *',
      at: '«!minute && !hour»',
      code: 'true',
    },
  ]),
  ...mutantsIn('src/features/cron/timetable.ts', [
    {
      name: 'cron-any-interval',
      bug: 'an interval has no upper limit',
      at: '«everyMs > EVERY_MS_MAX»',
      code: 'false',
    },
    {
      name: 'cron-gap-runs-late',
      bug: 'a skipped time is due half an hour after the gap',
      at: 'first: «at»,',
      code: 'at + 30 * MINUTE_MS',
    },
    {
      name: 'cron-interval-from-now',
      bug: 'an interval counts from SET_CRON',
      at: '«(periods(afterMs) + 1) * everyMs»',
      code: 'afterMs + everyMs',
    },
  ]),
];
