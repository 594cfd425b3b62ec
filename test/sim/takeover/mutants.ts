// The names and descriptions of the bugs in test/planted/mirror-bugs.ts that only a takeover shows.
export const TAKEOVER_MUTANTS: readonly (readonly [name: string, what: string])[] = [
  ['takeover-by-append-time', 'a mirror finds its place in a new source by append time'],
  ['takeover-does-not-wait', 'a mirror that is ahead follows a mirror that is not promoted'],
  ['takeover-loss-not-counted', 'the records that a new source has trimmed are not counted'],
  ['takeover-extra-not-reported', 'the records that a new source lacks are not reported'],
  ['takeover-forgets-earlier-source', "a mirror does not pass on its source's spans"],
  ['standby-drops-jobs', "a drop-read standby ignores its source's groups"],
  ['promotion-restarts-groups', "a promotion creates each group at the log's start"],
  ['promotion-omits-positions', 'a promotion creates no position'],
  ['described-offset-untranslated', "a described reader keeps the source's offset"],
  ['promoted-cron-forgets-due-run', 'a promotion plans a cron from the current time'],
  ['schedule-cursor-ahead', 'a mirror stores the delivery cursor before it has the delivered records'],
  ['schedule-cursor-not-stored', 'a mirror does not store the delivery cursor'],
  ['schedule-copy-trimmed-to-end', 'the copy of a schedule log is trimmed beyond the start of its source'],
  ['wait-omits-schedule', 'a wait does not cover the scheduled records'],
];
