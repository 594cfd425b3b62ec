// The server mutants for docs/protocol/compaction.md.
import type { Fault } from '../server-mutants.ts';
import { mutantsIn } from './marked.ts';

const settingMutants: readonly Fault[] = [
  ...mutantsIn(
    'src/features/compaction/enable.ts',
    [
      {
        name: 'without-index',
        bug: 'a compacted log gets no key index',
        at: '«!hasKeyIndex(overlay.modules)»',
        code: 'false',
      },
      {
        name: 'keeps-retention',
        bug: 'a repeated ENABLE_COMPACTION ignores retain_ms',
        at: '«await applyRetention(request, replica)»; return 0;',
        code: 'null',
      },
      {
        name: 'accepts-any-log',
        bug: 'a log that cannot have a key index can be compacted',
        at: '«requireIndexable(replica)»;',
        code: 'null',
      },
      {
        name: 'accepts-no-retention',
        bug: 'a log without a retention time can be compacted',
        at: '«settings.retainMs === 0»',
        code: 'false',
      },
      {
        name: 'accepts-retain-bytes',
        bug: 'a log with a size limit can be compacted',
        at: 'if («retainBytes > 0»)',
        code: 'false',
      },
      {
        name: 'accepts-drop-read',
        bug: 'a log with drop-read can be compacted',
        at: '«stream.rules.dropRead»',
        code: 'false',
      },
      {
        name: 'accepts-groups',
        bug: 'a log with a group can be compacted',
        at: '«moduleReaders(modules, 0).length > 0»',
        code: 'false',
      },
    ],
    'compaction-',
  ),
  {
    faults: {},
    file: 'src/features/compaction/enable.ts',
    find: 'const search = StreamSearch.of(replica);',
    replace: 'replica.sawCompaction = true; const search = StreamSearch.of(replica);',
  },
  ...mutantsIn('src/features/compaction/service.ts', [
    {
      name: 'compaction-in-memory',
      bug: 'a restarted server or a new leader reports a plain log',
      at: '«»const compactions = await this.load(replica);',
      code: 'if (replica.condition.writes === 0 && !replica.sawCompaction) return NOT_COMPACTED',
    },
  ]),
  ...mutantsIn('src/serve/budget.ts', [
    {
      name: 'compacted-tlv-missing',
      bug: 'DESCRIBE_BUDGET lacks the TLV compacted',
      at: 'compact: «state.compact»',
      code: 'undefined',
    },
    {
      name: 'compacted-tlv-without-bit',
      bug: 'DESCRIBE_BUDGET has the TLV compacted although bit 15 is not active',
      at: '«session.lacksFeature?.(FEATURE.compaction)»',
      code: 'false',
    },
  ]),
  ...mutantsIn('src/wire/batch.ts', [
    {
      name: 'append-if-keeps-epoch',
      bug: 'a client can mark its APPEND_IF as a copy',
      at: '«writeU16(batch, AT_PRODUCER_EPOCH, 0)»; writeU64(batch, AT_PRODUCER_ID, CONDITIONAL_PRODUCER);',
      code: 'null',
    },
  ]),
];

/** Disables one of the checks that protect a compacted log. */
function allows(name: string, what: string, file: string, at: string): Fault[] {
  const bug = `a compacted log allows ${what}`;
  return mutantsIn(file, [{ name, bug, at, code: 'false' }], 'compacted-log-allows-');
}

const refusalMutants: readonly Fault[] = [
  ...allows('trim', 'TRIM', 'src/serve/writes.ts', 'if («isCompacted(log)»)'),
  ...allows('groups', 'groups', 'src/features/groups/create.ts', 'if («isCompacted(replica)»)'),
  ...allows('drop-read', 'drop-read', 'src/serve/streams.ts', 'request.dropRead !== 0 && «isCompacted(log)»'),
  ...allows(
    'index-removal',
    'the removal of its key index',
    'src/features/key-index/service.ts',
    'if («isCompacted(replica)»)',
  ),
  ...allows(
    'any-retention',
    'a size limit or no retention time',
    'src/serve/admin.ts',
    'const isUnfit = «mayBeCompacted»',
  ),
];

const passMutants: readonly Fault[] = [
  ...mutantsIn('src/features/compaction/copier.ts', [
    {
      name: 'copy-unmarked',
      bug: 'copies look like conditional appends',
      at: '«»run.replica.append(',
      code: "require('../../wire/batch.ts').markConditional(batch, 0)",
    },
    {
      name: 'copy-without-time',
      bug: 'a copy keeps a client_time of 0',
      at: '«»const { buffer } = this.#records;',
      code: 'appendTime = 0',
    },
    {
      name: 'copy-overwrites-time',
      bug: "a copy loses the client's time",
      at: '«»records.copy(buffer, at, start, end);',
      code: 'records = Buffer.from(records).fill(0, start + 5, start + 13)',
    },
    {
      name: 'copy-ignores-updates',
      bug: 'a slow pass copies records whose key has changed since they were read',
      at: '«»await this.#readChanges(); let candidates',
      code: `await new Promise((resolve) => setTimeout(resolve, 500));
        this.append(this.#queued());
        this.#records.length = 0;
        return`,
    },
    {
      name: 'copy-ignores-uncommitted',
      bug: 'a pass copies records whose key has a later record that is not committed yet',
      at: '«this.#run.replica.overlay.nextOffset»; const { absent',
      code: 'this.#run.replica.committedEnd',
    },
  ]),
  ...mutantsIn('src/features/compaction/live-key-scan.ts', [
    {
      name: 'pass-drops-empty-values',
      bug: 'an empty value counts as a tombstone',
      at: '«»if (isTombstone && !isUnmapped) tombstones++;',
      code: 'if (record.valueStart === end) { start = end; continue; }',
    },
    {
      name: 'pass-drops-compressed',
      bug: 'records of compressed batches are not copied',
      at: '«»let tombstones = 0;',
      code: 'if (bytes.readUInt16BE(at + 52) !== 0) return',
    },
    {
      name: 'pass-drops-copies',
      bug: 'a copy is not copied again',
      at: '«»let tombstones = 0;',
      code: 'if (isCopy(bytes, at)) return',
    },
    {
      name: 'pass-copies-tombstones',
      bug: 'tombstones are copied',
      at: '«»if (size === 0) return;',
      code: 'size ||= 1',
    },
  ]),
  ...mutantsIn('src/features/compaction/compactor.ts', [
    {
      name: 'pass-ignores-retention',
      bug: 'a pass trims records that have not expired',
      at: '«»const byAge =',
      code: 'return committedEnd',
    },
    {
      name: 'pass-waits-for-positions',
      bug: 'a log with a position is never compacted',
      at: '«»const index = this.#shared.indexes.indexOf(replica);',
      code: 'if (replica.state.positions.size > 0) return',
    },
  ]),
];

const keyMutants: readonly Fault[] = [
  ...mutantsIn('src/features/key-index/read.ts', [
    {
      name: 'key-read-from-0-is-trimmed',
      bug: 'FETCH_KEY from 0 fails after a pass',
      at: 'if (!this.reading && «this.isFromCompactedStart»)',
      code: 'false',
    },
    {
      name: 'key-read-unmarked-copy',
      bug: 'FETCH_KEY lacks the TLV first_is_copy',
      at: '«records[0]?.isCopy»',
      code: 'false',
    },
    {
      name: 'key-read-mark-without-bit',
      bug: 'FETCH_KEY has the TLV first_is_copy although bit 15 is not active',
      at: '«client.session.lacksFeature?.(FEATURE.compaction)»',
      code: 'false',
    },
    {
      name: 'deleted-key-is-unknown',
      bug: 'LAST fails for a key that a compacted log lacks',
      at: 'this.offset > 0 && «!this.replica.state.modules.has(COMPACTION)»',
      code: 'true',
    },
  ]),
  ...mutantsIn('src/features/key-index/page.ts', [
    {
      name: 'key-read-returns-copies',
      bug: 'FETCH_KEY returns a copy from any offset',
      at: '«!this.#mayBeginWithCopy»',
      code: 'false',
    },
    {
      name: 'key-read-omits-copies',
      bug: 'FETCH_KEY from 0 omits the copy',
      at: '«!this.#mayBeginWithCopy»',
      code: '!this.#isLast',
    },
  ]),
  ...mutantsIn('src/features/key-index/append.ts', [
    {
      name: 'copy-changes-key',
      bug: 'a copy violates a condition',
      at: 'while («ignoresCopies»',
      code: 'false',
    },
    {
      name: 'copied-key-is-new',
      bug: 'a key that has only a copy counts as new',
      at: 'while («ignoresCopies»',
      code: 'true',
    },
    {
      name: 'since-0-is-trimmed',
      bug: 'a condition since 0 fails after a pass',
      at: '«since === 0» &&',
      code: 'false',
    },
  ]),
];

export const compactionMutants = [...settingMutants, ...refusalMutants, ...passMutants, ...keyMutants];
