// The planted bugs of test/planted/remedy-bugs.ts.
export const REMEDY_MUTANTS = [
  ['missing-newest-unnoticed', 'a log accepts records although its newest segment is missing'],
  ['orphan-copies-hidden', "the copies of an incomplete block stay hidden from Kafka's consumers"],
  ['accepted-gap-stops-passes', 'compaction stops at records whose loss was accepted'],
  ['gap-drops-later-changes', 'a remedy ignores the intact changes after a gap'],
  ['table-mirror-not-reloaded', 'a table mirror does not load its lost keys again'],
] as const;
