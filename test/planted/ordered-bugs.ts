// Planted bugs in ordered compaction. The simulation runs of `--ordered` must find every one.
import type { Patch } from './plant.ts';

export const orderedBugs: readonly Patch[] = [
  {
    file: 'src/features/compaction/live-key-scan.ts',
    find: 'const isUnmapped =',
    replace: "const isUnmapped = !MUT('unmapped-copy-supersedes') &&",
  },
  {
    file: 'src/features/compaction/order/block-writer.ts',
    find: '!unchanged.has(next.start)',
    replace: "!unchanged.has(next.start) && !MUT('block-revives-value')",
  },
  {
    file: 'src/features/compaction/order/block-writer.ts',
    find: 'offset >= this.#order.bounds!.tombstoneStart',
    replace: "offset >= this.#order.bounds!.tombstoneStart && !MUT('moved-block-loses-tombstones')",
  },
  {
    file: 'src/features/compaction/order/block-writer.ts',
    find: 'buildManifest(survivors)',
    replace: `buildManifest(survivors.map((one, at) =>
      MUT('manifest-closes-gaps') && at === 1 && survivors.length > 2
      ? { ...one, offset: survivors[0]!.offset + 1 } : one))`,
  },
  {
    file: 'src/features/compaction/order/tombstones.ts',
    find: '(first.timeMs) < retainMs',
    replace: "(first.timeMs) < (MUT('tombstone-expires-at-trim') ? 0 : retainMs)",
  },
  {
    file: 'src/features/compaction/compactor.ts',
    find: 'const mayWait =',
    replace: "const mayWait = !MUT('ordered-pass-not-delayed') &&",
  },
  {
    file: 'src/replica/modules/kafka/record-order.ts',
    find: 'this.bounds = bounds; }',
    replace: "this.bounds = bounds; if (MUT('block-served-before-trim')) this.served = [...this.blocks]; }",
  },
  {
    file: 'src/replica/modules/kafka/record-order.ts',
    find: 'logEnd <= this.bounds.copiesEnd',
    replace: "logEnd <= this.bounds.copiesEnd && !MUT('kafka-end-includes-copies')",
  },
  {
    file: 'src/kafka/leader/ordered-walk.ts',
    find: 'isCopy(buffer, at) &&',
    replace: "isCopy(buffer, at) && !MUT('unmapped-copy-served') &&",
  },
  {
    file: 'src/kafka/leader/ordered-walk.ts',
    find: 'offset >= this.#offset &&',
    replace: "(offset >= this.#offset || MUT('block-read-repeats-records')) &&",
  },
  {
    file: 'src/kafka/leader/timestamp-search.ts',
    find: 'this.match === NO_RECORD',
    replace: "(this.match === NO_RECORD || MUT('time-search-skips-records'))",
  },
];
