// The planted bugs of test/planted/damage-bugs.ts, by the number of nodes that shows them.
export const SINGLE_DAMAGE_MUTANTS = [
  ['bad-block-is-no-damage', 'an unreadable block counts as a failure of the whole disk'],
  ['unreadable-index-not-rebuilt', 'an unreadable index fails every read of its segment'],
  ['damaged-end-looks-torn', 'damage to the last frame of the journal counts as a torn write'],
  ['second-header-block-ignored', "a replay reads only the first block of a journal's header"],
  ['journal-removed-without-folder', "startup removes the journal while a log's folder is absent"],
  ['journal-removed-with-unknown-end', 'startup removes one journal file while the other is absent'],
  ['hole-hides-every-end', 'a hole in the journal also hides the end of a log that has a later copy'],
  ['copy-before-hole-trusted', 'a log ends at its last copy although a later frame is corrupt'],
  ['heads-not-rewritten-at-opening', 'a head that is damaged at startup stays damaged'],
] as const;

export const CLUSTER_DAMAGE_MUTANTS = [
  ['logs-not-scrubbed', 'the scrubber passes over every log'],
  ['repair-needs-leader', 'a damaged replica waits for a leader'],
] as const;
