// Faults of origin cursors and of the feature bits.
import type { Fault } from '../../server-mutants.ts';

export const originMutants: readonly Fault[] = [
  {
    faults: {
      'cursor-ignored': 'the expected cursor is ignored',
      'cursor-vs-committed': 'the expected cursor is compared with what is committed',
    },
    file: 'src/serve/origins.ts',
    find: 'if ((stored?.next ?? NONE) !== expected) {',
    replace: `const compared = MUT('cursor-vs-committed') ? replica.state.modules.of(ORIGINS).get(origin) : stored;
  if (!MUT('cursor-ignored') && (compared?.next ?? NONE) !== expected) {`,
  },
  {
    faults: { 'few-origins': 'a log keeps one origin too few' },
    file: 'src/replica/modules/forwards/origins.ts',
    find: 'this.#clients.size > ORIGINS_MAX',
    replace: "this.#clients.size > ORIGINS_MAX - (MUT('few-origins') ? 1 : 0)",
  },
  {
    faults: { 'features-always': 'ops are served whose feature bit is not active' },
    file: 'src/wire/session/session.ts',
    find: 'return (feature & ~this.#features) !== 0',
    replace: "return !MUT('features-always') && (feature & ~this.#features) !== 0",
  },
  {
    faults: {
      'origin-space-first': 'free space is checked before the cursor',
      'origin-checks-producer': 'APPEND_ORIGIN checks the producer_id',
      'cursors-trimmed': 'a trim removes the cursors',
      'cursors-in-memory': 'a restart or a new leader forgets the cursors',
    },
    file: 'src/serve/origins.ts',
    find: 'checkLog(replica, request);',
    replace: `checkLog(replica, request);
      if (MUT('origin-space-first') && !hasRoom(replica, request)) throw writeError(replica, ErrorCode.STORAGE_FULL);
      if (MUT('origin-checks-producer') && batch[63] > 0) throw writeError(replica, ErrorCode.UNKNOWN_PRODUCER);
      const isForgotten = MUT('cursors-trimmed') ? replica.logStart > 0
        : MUT('cursors-in-memory') && !replica.sawOrigin;
      if (isForgotten) modules.view(ORIGINS).forget();
      replica.sawOrigin = true;`,
  },
  {
    faults: {},
    file: 'src/replica/modules/forwards/origins.ts',
    find: 'apply(move: CursorMove): void {',
    replace: 'forget() { this.#clients.clear(); } apply(move: CursorMove): void {',
  },
  {
    faults: { 'origins-evicted-by-creation': 'the oldest origin is evicted even if it has just moved' },
    file: 'src/replica/modules/forwards/origins.ts',
    find: 'this.#clients.delete(origin);',
    replace: "if (!MUT('origins-evicted-by-creation')) this.#clients.delete(origin);",
  },
  {
    faults: { 'origin-refusal-before-commit': 'an uncommitted cursor is reported' },
    file: 'src/serve/origins.ts',
    find: 'await modules.confirmed(',
    replace: "if (!MUT('origin-refusal-before-commit')) await modules.confirmed(",
  },
  {
    faults: { 'origin-ack-before-commit': 'APPEND_ORIGIN is acknowledged before its commit' },
    file: 'src/serve/origins.ts',
    find: 'await modules.committed(',
    replace: "if (!MUT('origin-ack-before-commit')) await modules.committed(",
  },
  {
    faults: { 'fence-stops-cursor': 'the fence applies to a request without a batch' },
    file: 'src/serve/origins.ts',
    find: 'return batch.length === 0 ?',
    replace: "return batch.length === 0 && !MUT('fence-stops-cursor') ?",
  },
];
