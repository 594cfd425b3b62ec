// Planted bugs in Kafka's producers and groups. The simulation runs of `--kafka` must find every one.
import type { Patch } from './plant.ts';

const APPEND = 'src/kafka/leader/append.ts';
const SEQUENCES = 'src/kafka/leader/sequences.ts';
const LANES = 'src/kafka/connection/lanes.ts';
const READ_AHEAD = 'src/kafka/connection/read-ahead.ts';
const STAMPS = 'src/kafka/leader/stamps.ts';
const GROUP = 'src/kafka/coordinator/group.ts';

export const kafkaBugs: readonly Patch[] = [
  {
    file: SEQUENCES,
    find: 'if (original !== undefined) return original;',
    replace: "if (original !== undefined) return MUT('kafka-retry-stored-again') ? null : original;",
  },
  {
    file: SEQUENCES,
    find: 'batch.count === count && batch.checksum === checksum',
    replace:
      "(MUT('kafka-retry-matched-by-sequence') || (batch.count === count && batch.checksum === checksum))",
  },
  {
    file: 'src/kafka/records/decode.ts',
    find: 'const { producerId, producerEpoch: epoch, baseSequence: sequence } = header;',
    replace: `const { producerId, producerEpoch: epoch, baseSequence: sequence } = header;
      if (MUT('kafka-checksum-includes-times'))
        return { producerId, epoch, sequence, ...converter.finish(true), checksum: header.crc >>> 0 };`,
  },
  {
    file: SEQUENCES,
    find: 'if (sequence === next) return null;',
    replace: "if (sequence === next || (MUT('kafka-gap-accepted') && sequence > next)) return null;",
  },
  {
    file: READ_AHEAD,
    find: 'offset >= result.logStart',
    replace: "(offset >= result.logStart || MUT('kafka-page-ahead-outlives-trim'))",
  },
  {
    file: READ_AHEAD,
    find: 'next.wanted.offset === offset',
    replace: "(next.wanted.offset === offset || MUT('kafka-page-ahead-ignores-seek'))",
  },
  {
    file: LANES,
    find: 'isBehindRetry && GAP_CODES.has(code)',
    replace: "isBehindRetry && GAP_CODES.has(code) && !MUT('kafka-gap-not-explained')",
  },
  {
    file: APPEND,
    find: 'if (storedCount === count) return offset;',
    replace: `if (storedCount === count || MUT('kafka-partial-batch-acked')) return offset;
      if (MUT('kafka-partial-batch-repeated'))
        return this.#store({ ...original, storedCount: 0, offset: this.#replica.overlay.nextOffset }, parts);`,
  },
  {
    file: APPEND,
    find: 'offset: isAdjacent ?',
    replace: "offset: isAdjacent || MUT('kafka-scattered-batch-gets-offset') ?",
  },
  {
    file: LANES,
    find: 'failedOutcome(toProduceError(error));',
    replace: "failedOutcome(MUT('kafka-unknown-outcome-denied') ? behindFailure() : toProduceError(error));",
  },
  {
    file: APPEND,
    find: 'if (needsSync &&',
    replace: "if (needsSync && !MUT('kafka-cursor-not-synced') &&",
  },
  {
    file: 'src/replica/modules/kafka/kafka-producers.ts',
    find: 'const rows = [',
    replace: "const rows = MUT('kafka-cursors-not-in-snapshot') ? [] : [",
  },
  {
    file: STAMPS,
    find: `stamp < (latest?.stamp ?? 0)`,
    replace: `(stamp < (latest?.stamp ?? 0) && !MUT('kafka-stamp-ignored'))`,
  },
  {
    file: STAMPS,
    find: `tableId === this.id`,
    replace: `(tableId === this.id || MUT('kafka-stamp-outlives-leader'))`,
  },
  {
    file: 'src/kafka/leader/handlers.ts',
    find: `if (fields.stamp !== undefined)`,
    replace: `if (fields.stamp !== undefined && !MUT('kafka-read-does-not-fence'))`,
  },
  {
    file: GROUP,
    find: `holding.since = generation;`,
    replace: `holding.since = MUT('kafka-older-generation-stored') ? holding.since : generation;`,
  },
  {
    file: 'src/kafka/leader/details.ts',
    find: `unusedSinceMs: NONE, metadata }`,
    replace: `unusedSinceMs: NONE,
      metadata: (MUT('kafka-metadata-not-replaced') && positions.detailsOf(group)?.metadata) || metadata }`,
  },
  {
    file: GROUP,
    find: `if (isAllowed) return`,
    replace: `if (MUT('kafka-former-reader-refused') ? isAllowed && holding?.state === HoldingState.ASSIGNED
      : isAllowed || MUT('kafka-commit-ignores-holder')) return`,
  },
  {
    file: 'src/kafka/coordinator/coordinator.ts',
    find: `if (head.logUid !== logUid)`,
    replace: `if (head.logUid !== logUid || MUT('kafka-groups-not-loaded'))`,
  },
  {
    file: 'src/kafka/coordinator/consumer-group.ts',
    find: `this.#isFree(keyOf(partition))`,
    replace: `MUT('kafka-revocation-not-awaited') || this.#isFree(keyOf(partition))`,
  },
  {
    file: 'src/kafka/coordinator/classic-group.ts',
    find: `!withheld.has(keyOf(partition))`,
    replace: `MUT('kafka-ranges-not-withheld') || !withheld.has(keyOf(partition))`,
  },
];
