// Faults of the key index and of FETCH_KEY.
import type { Fault } from '../../server-mutants.ts';
import { mutantsIn } from '../marked.ts';

export const keyIndexMutants: readonly Fault[] = [
  {
    faults: { 'index-without-fsync': 'a log without fsync can have a key index' },
    file: 'src/features/key-index/service.ts',
    find: "requireFsync(replica, 'reuse",
    replace: "if (!MUT('index-without-fsync')) requireFsync(replica, 'reuse",
  },
  {
    faults: { 'index-with-compression': 'a log that accepts compression can have a key index' },
    file: 'src/features/key-index/service.ts',
    find: 'replica.descriptor.settings.compressions ===',
    replace: "MUT('index-with-compression') || replica.descriptor.settings.compressions ===",
  },
  {
    faults: { 'index-setting-toggles': 'enabling an index twice disables it' },
    file: 'src/features/key-index/service.ts',
    find: 'const isEnabled = fields.enabled === 1;',
    replace: `replica.sawIndexSetting = true;
      const isEnabled = fields.enabled === 1 && !(MUT('index-setting-toggles') && hasKeyIndex(replica.state.modules));`,
  },
  {
    faults: { 'index-setting-in-memory': 'a restart disables the key index' },
    file: 'src/features/key-index/read.ts',
    find: 'const isEnabled = hasKeyIndex(replica.state.modules)',
    replace: `const isEnabled = hasKeyIndex(replica.state.modules)
      && (replica.sawIndexSetting || !MUT('index-setting-in-memory'))`,
  },
  {
    faults: { 'indexed-log-allows-compression': 'ALTER_LOG allows compression on an indexed log' },
    file: 'src/serve/admin.ts',
    find: 'const addsCompression =',
    replace: "const addsCompression = !MUT('indexed-log-allows-compression') &&",
  },
  {
    faults: { 'index-skips-producers': 'the index omits batches that have a producer_id' },
    file: 'src/features/key-index/scanner.ts',
    find: 'if (!isControl(bytes, at))',
    replace:
      "if (!isControl(bytes, at) && !(MUT('index-skips-producers') && bytes.readBigUInt64BE(at + 56) > 0))",
  },
  {
    faults: { 'index-skips-compressed': 'the index omits compressed batches' },
    file: 'src/features/key-index/records.ts',
    find: 'return unpackInBackground(batch, 0)',
    replace: `if (MUT('index-skips-compressed') && batch.readUInt16BE(52) !== 0)
      return Promise.resolve(Buffer.alloc(0));
      return unpackInBackground(batch, 0)`,
  },
  {
    faults: { 'key-page-empty': 'a record above max_bytes is never returned' },
    file: 'src/features/key-index/page.ts',
    find: 'this.#bytes > this.#bytesMax && this.records.length > 0',
    replace: "this.#bytes > this.#bytesMax && (this.records.length > 0 || MUT('key-page-empty'))",
  },
  {
    faults: { 'trimmed-key-is-absent': 'LAST reports a trimmed key as absent' },
    file: 'src/features/key-index/read.ts',
    find: 'const isUnknown =',
    replace: "const isUnknown = !MUT('trimmed-key-is-absent') &&",
  },
  {
    faults: { 'key-read-never-waits': 'FETCH_KEY does not wait for after' },
    file: 'src/features/key-index/read.ts',
    find: 'this.indexOf = indexOf;',
    replace: "this.indexOf = indexOf; this.final = MUT('key-read-never-waits');",
  },
  ...mutantsIn('src/features/key-index/service.ts', [
    {
      name: 'index-with-zstd',
      bug: 'a log that accepts zstd can have a key index',
      at: '«»const advice =',
      code: 'if (replica.descriptor.settings.compressions === 5) return',
    },
  ]),
  ...mutantsIn('src/features/key-index/page.ts', [
    {
      name: 'key-page-omits-length',
      bug: 'max_bytes does not count the length field of a record',
      at: '«wire.KEYED_RECORD_OVERHEAD_SIZE»',
      code: '-4',
    },
  ]),
  ...mutantsIn('src/features/key-index/records.ts', [
    {
      name: 'index-keeps-malformed-key',
      bug: 'a record with bytes after NULL_VALUE keeps its key',
      at: '«»return reader.reset(',
      code: 'if (records[start + 4] === 5) records = Buffer.from(records).fill(1, start + 4, start + 5)',
    },
  ]),
  ...mutantsIn('src/features/key-index/follow/local.ts', [
    {
      name: 'key-wait-from-none-fails-at-trim',
      bug: 'a trim of other keys fails a request that waits from NONE',
      at: '«»const isWholeHistory =',
      code: 'if (this.#wait.request.from === NONE) this.#cursor = 0',
    },
  ]),
];
