// Faults of APPEND_IF.
import type { Fault } from '../../server-mutants.ts';

export const conditionMutants: readonly Fault[] = [
  {
    faults: { 'append-if-without-consume': 'APPEND_IF requires only the produce permission' },
    file: 'src/features/key-index/service.ts',
    find: '!mayReadLog(fields.log)',
    replace: "!(MUT('append-if-without-consume') || mayReadLog(fields.log))",
  },
  {
    faults: { 'since-exclusive': 'a record at since violates no condition' },
    file: 'src/features/key-index/append.ts',
    find: 'request.conditions.map(({ since }) => since)',
    replace: "request.conditions.map(({ since }) => since + Number(MUT('since-exclusive')))",
  },
  {
    faults: {
      'index-before-batch': 'the index is checked before the batch',
      'keys-space-first': 'free space is checked before the conditions',
      'fence-before-conditions': 'the fence is checked before the conditions',
    },
    file: 'src/features/key-index/append.ts',
    find: 'requireValidBatch(replica, this.#request.batch);',
    replace: `if (MUT('index-before-batch') && !hasKeyIndex(replica.state.modules)) throw noKeyIndex(replica);
      requireValidBatch(replica, this.#request.batch);
      if (MUT('keys-space-first')) requireRoom(replica, 1);
      const fenced = MUT('fence-before-conditions') && stateError(replica, this.#request.fence);
      if (fenced) throw fenced;`,
  },
  {
    faults: { 'only-first-since-checked': "only the first since is compared with the log's range" },
    file: 'src/features/key-index/append.ts',
    find: 'this.#request.conditions.find(',
    replace: "this.#request.conditions.slice(0, MUT('only-first-since-checked') ? 1 : undefined).find(",
  },
  {
    faults: { 'conditions-vs-committed': 'conditions ignore uncommitted records' },
    file: 'src/features/key-index/append.ts',
    find: 'const { logStart, nextOffset: end } = this.#replica.overlay;',
    replace: `const { logStart, nextOffset } = this.#replica.overlay;
      const end = MUT('conditions-vs-committed') ? this.#replica.committedEnd : nextOffset;`,
  },
  {
    faults: {
      'conflict-of-first-condition': 'conflict names the first violated condition, not the earliest record',
    },
    file: 'src/features/key-index/append.ts',
    find: 'end = match.record.offset;',
    replace: "end = match.record.offset; if (MUT('conflict-of-first-condition')) break;",
  },
  {
    faults: { 'append-id-not-stored': "the stored batch's seq is always 0" },
    file: 'src/features/key-index/append.ts',
    find: 'batches.markConditional(batch, appendId);',
    replace: "batches.markConditional(batch, MUT('append-id-not-stored') ? 0 : appendId);",
  },
  {
    faults: { 'keys-ack-before-commit': 'APPEND_IF is acknowledged before its commit' },
    file: 'src/features/key-index/append.ts',
    find: 'await replica.modules.committed(',
    replace: "if (!MUT('keys-ack-before-commit')) await replica.modules.committed(",
  },
  {
    faults: { 'keys-refusal-before-commit': 'KEY_CHANGED reports an uncommitted record' },
    file: 'src/features/key-index/append.ts',
    find: 'Promise<never> {',
    replace: "Promise<never> { if (MUT('keys-refusal-before-commit')) throw refusal;",
  },
  {
    faults: {
      'append-id-zero-is-an-id': 'a conflicting append with append_id 0 is acknowledged and dropped',
      'any-seq-is-an-append-id': "a producer's seq is mistaken for an append_id",
      'append-ids-in-memory': 'a restart or a new leader forgets the append ids',
    },
    file: 'src/features/key-index/append.ts',
    find: 'appendId !== 0 && isConditional',
    replace: `(appendId !== 0 || MUT('append-id-zero-is-an-id'))
      && (isConditional || MUT('any-seq-is-an-append-id'))
      && (record.term === this.#term || !MUT('append-ids-in-memory'))`,
  },
  {
    faults: { 'retry-offset-of-record': "a retry gets the conflicting record's offset as base_offset" },
    file: 'src/features/key-index/append.ts',
    find: 'batches.baseOffset(batch, 0);',
    replace: "MUT('retry-offset-of-record') ? record.offset : batches.baseOffset(batch, 0);",
  },
  {
    faults: {
      'retry-compares-count': "a retry's keys are not compared",
      'retry-compares-values': "a retry's values are compared",
    },
    file: 'src/features/key-index/append.ts',
    find: 'const [a, b] =',
    replace: `if (MUT('retry-compares-count')) return true;
      if (MUT('retry-compares-values')) return unpack(first, 0).equals(unpack(second, 0));
      const [a, b] =`,
  },
  {
    faults: { 'uncovered-key-accepted': "a record's key needs no condition" },
    file: 'src/features/key-index/append.ts',
    find: 'if (covered.has(',
    replace: "if (MUT('uncovered-key-accepted') || covered.has(",
  },
  {
    faults: { 'keyless-batch-accepted': 'a batch without keys is accepted' },
    file: 'src/features/key-index/append.ts',
    find: 'if (hasKey) return;',
    replace: "if (hasKey || MUT('keyless-batch-accepted')) return;",
  },
];
