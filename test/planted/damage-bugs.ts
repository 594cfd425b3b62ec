// A planted bug for each rule about damaged files. The runs of test/sim/damage must show them.
import type { Patch } from './plant.ts';

const JOURNAL = 'src/segment/write-journal';
const NEEDS = 'src/node/write-journal/needs.ts';

/** Makes the condition `find` false while the bug is on. */
function neverTrue(file: string, name: string, find: string): Patch {
  return { file, find, replace: `(!MUT('${name}') && ${find})` };
}

const unreadableBlocks: readonly Patch[] = [
  {
    file: 'src/segment/unreadable.ts',
    find: 'if (!(await hasReadableBlock(',
    replace: "if (MUT('bad-block-is-no-damage') || !(await hasReadableBlock(",
  },
  neverTrue('src/index/offset-index.ts', 'unreadable-index-not-rebuilt', 'isIoError(error)'),
];

const borrowing: readonly Patch[] = [
  {
    file: 'src/replica/catch-up/repairer.ts',
    find: 'if (ranges.length > 0) void',
    replace: "if (ranges.length > 0 && (leader !== null || !MUT('repair-needs-leader'))) void",
  },
];

const journal: readonly Patch[] = [
  neverTrue(
    `${JOURNAL}/end.ts`,
    'damaged-end-looks-torn',
    '!bytes.subarray(at, end).includes(fillerOf(layout))',
  ),
  {
    file: `${JOURNAL}/format.ts`,
    find: '?? decodeSlot(bytes, PAGE_SIZE)',
    replace: "?? (MUT('second-header-block-ignored') ? null : decodeSlot(bytes, PAGE_SIZE))",
  },
  neverTrue(NEEDS, 'journal-removed-without-folder', 'missing !== undefined'),
  neverTrue(NEEDS, 'journal-removed-with-unknown-end', 'await hasUnknownEnd(disk, path, journalId)'),
  {
    file: `${JOURNAL}/contents.ts`,
    find: 'const index = this.#places.get(member)?.at(-2);',
    replace: `const index = this.#places.get(member)?.at(-2);
      if (MUT('hole-hides-every-end')) return this.lastMissing === 0;
      if (MUT('copy-before-hole-trusted') && this.lastMissing < Infinity) return true;`,
  },
];

const scrubbing: readonly Patch[] = [
  {
    file: 'src/node/disk/scrub-log.ts',
    find: 'if (slot.ended !== null || slot.failure',
    replace: "if (MUT('logs-not-scrubbed') || slot.ended !== null || slot.failure",
  },
  {
    file: 'src/segment/recovery/heads-rewrite.ts',
    find: 'if (range === undefined ||',
    replace: "if (MUT('heads-not-rewritten-at-opening') || range === undefined ||",
  },
];

export const damageBugs: readonly Patch[] = [...unreadableBlocks, ...borrowing, ...journal, ...scrubbing];
