// An assertion stops these planted bugs before they harm a record. They exist to test the checkers of the
// simulator, the scenarios and the conformance suite, so they run with the assertions turned off.
import type { Patch } from './plant.ts';

const BUGS = [
  'truncation-keeps-copies',
  'journaled-after-unsynced-bytes',
  'failed-log-loses-copies',
  'trim-before-copies',
  'kafka-revocation-not-awaited',
  'packs-above-the-base-deleted',
  'named-runs-deleted',
  'delayed-key-passed',
  'fifo-batch-unlocks-early',
  'group-delayed-job-frees-key',
  'group-dying-job-frees-key',
  'growth-takes-no-lock',
  'series-ignored',
  'append-time-not-recovered',
  'round-sent-before-commit',
  'stored-id-opens-rounds',
  'refused-sequence-reused',
  'round-survives-skip',
  'marks-survive-move-back',
  'placement-not-frozen',
];

export const WITHOUT_ASSERTIONS: Patch = {
  file: 'src/wire/assert.ts',
  find: 'if (!condition)',
  replace: `if (!condition && ${BUGS.map((name) => `!MUT('${name}')`).join(' && ')})`,
};
