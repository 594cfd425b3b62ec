// The names and descriptions of the bugs that test/planted/fair-bugs.ts plants.
export const FAIR_MUTANTS: readonly (readonly [name: string, what: string])[] = [
  ['skipped-job-is-done', 'a skipped job is reported as done'],
  ['trimmed-skipped-job-is-done', 'a skipped job that is trimmed or purged is reported as done'],
  ['skipped-job-dropped-as-read', "the group's position passes skipped jobs, so drop-read deletes them"],
  ['skipped-jobs-not-in-snapshot', 'a snapshot loses the skipped jobs'],
  ['late-outcome-forgotten', 'a skipped job has an unknown outcome as soon as it finishes'],
  ['suspect-ignores-key-limit', 'a job whose lease has expired starts although its key is at the limit'],
  ['repeated-ignores-key-limit', 'a repeatedly received message starts although its key is at the limit'],
  ['fifo-receive-ignores-key-limit', 'the jobs of one FIFO receive exceed the limit of their key'],
  ['job-overtakes-retry', 'a by-key job starts while an earlier job of its key waits for a retry'],
  ['freed-lane-not-listed', 'a lane stays blocked after its running job has ended'],
  ['lanes-take-plain-turns', 'a fair group ignores how many jobs of each key are running'],
  ['suspects-go-first', "one tenant's crashing jobs go before the jobs of all others"],
  ['retries-go-first', "one tenant's failing jobs go before the new jobs of all others"],
];
