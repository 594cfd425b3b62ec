// The planted bugs that the simulation runs of `--journal` must find. They are in test/planted/journal-bugs.ts.

export const JOURNAL_MUTANTS: readonly (readonly [name: string, what: string])[] = [
  ['journal-frame-not-synced', 'a frame counts before its sync'],
  ['journal-not-replayed', 'a replay writes the marks, but not the copies'],
  ['checkpoint-skips-segment-sync', 'a checkpoint writes a mark for bytes that only the journal has'],
  ['checkpoint-skips-mark-sync', 'a checkpoint drops the copies before the mark is synced'],
  ['replay-skips-segment-sync', 'a replay writes the mark before the copies are synced'],
  ['replay-keeps-old-mark', 'a replay leaves the mark below the copies'],
  ['member-number-reused', 'a new member gets the copies of an earlier one'],
  ['truncation-keeps-copies', 'a replay brings back truncated entries'],
  [
    'journaled-after-unsynced-bytes',
    'a group is journaled although earlier bytes are neither synced nor journaled',
  ],
  ['failed-log-loses-copies', 'a checkpoint drops the copies of a log whose sync has failed'],
  ['failed-replay-removes-journal', 'the journal is removed although a log could not be replayed'],
  ['reopened-without-copies', 'a failed log is opened again without its copies'],
  ['corrupt-frame-ends-journal', 'a corrupt frame is taken for the end of the journal'],
  ['missing-journal-file-ignored', 'a missing file of the journal counts as empty'],
  ['wiped-before-header', 'a checkpoint wipes frames before the header says that they are settled'],
  ['journal-not-wiped', 'a checkpoint leaves the copies on disk'],
  ['journal-before-stored-version', 'the journal starts before node.json has active version 9'],
  ['backup-ignores-journal', 'a backup after a power cut lacks the records that only the journal has'],
  ['journal-on-shared-disk', 'the journal is used on a shared file system'],
  ['torn-frame-is-damage', 'a torn frame makes the ends of all members unknown'],
];
