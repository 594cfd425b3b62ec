// The rules of the house as data: who may import whom, which names are banned where, and with what
// to replace them. `tidy.test.ts` applies them to the tree.

/** All of src, from the top down. An import, also of a type, stays in its layer or goes down. */
export const LAYERS: readonly string[] = [
  'launcher.ts', 'health.ts', 'main.ts', 'cli/', 'embedded.ts', 'pooled.ts', 'sidecar.ts', 'wiring/', 'access/',
  'kafka/', 'http/', 'memory-gate/', 'monitor/', 'page/', 'start/', 'features/bucket/stores/',
  'features/mirrors/', 'features/push/', 'features/forwards/targets/', 'features/pool/', 'features/bucket/', 'features/forwards/', 'features/schedules/',
  'features/cron/', 'features/groups/', 'features/compaction/', 'features/key-streams/', 'features/key-index/', 'features/dead-letters/', 'outbound/', 'tls/', 'client/',
  'serve/', 'node/', 'catalog/', 'membership/', 'peers/', 'replica/',
  'raft/', 'segment/', 'index/', 'files/', 'text/', 'kafka-wire/', 'wire/',
];

/** The declarations of responses. Their files use Node's API, so the dashboard imports only types from them. */
export const PAGE_TYPES: readonly string[] = [
  'wire/forwards/described-', 'wire/groups/described-', 'wire/schedules/described-',
  'wire/groups/job-search/described.ts', 'wire/groups/job-locator.ts', 'wire/groups/lanes.ts',
  'client/types.ts', 'features/bucket/status.ts', 'features/push/status.ts',
];

/** Folder (or file) of src → what it may import from src, as prefixes. The longest match counts. */
export const IMPORT_TABLE: Readonly<Record<string, readonly string[]>> = {
  'wire/': ['wire/'],
  'kafka-wire/': ['kafka-wire/', 'wire/'],
  'client/': ['client/', 'wire/'],
  'index/': ['index/', 'wire/'],
  'segment/': ['segment/', 'index/', 'wire/'],
  'raft/': ['raft/', 'index/terms.ts', 'wire/assert.ts', 'wire/bytes.ts'],
  'replica/': ['replica/', 'raft/', 'segment/', 'index/', 'wire/'],
  'catalog/': ['catalog/', 'raft/', 'replica/settings.ts', 'replica/declared-topic.ts', 'replica/control.ts', 'wire/'],
  'membership/': ['membership/', 'wire/'],
  'peers/': ['peers/', 'replica/group/ports.ts', 'raft/', 'wire/'],
  'node/': ['node/', 'catalog/', 'peers/', 'replica/', 'raft/', 'segment/', 'index/', 'wire/'],
  'features/groups/': ['features/groups/', 'features/dead-letters/', 'serve/', 'node/', 'replica/', 'segment/', 'index/', 'wire/', 'text/'],
  'features/schedules/': ['features/schedules/', 'serve/', 'node/', 'replica/', 'segment/', 'index/', 'wire/'],
  'features/compaction/': ['features/compaction/', 'features/key-streams/format.ts', 'features/key-index/', 'serve/', 'node/', 'replica/', 'segment/', 'index/', 'wire/'],
  'features/key-streams/': ['features/key-streams/', 'features/key-index/', 'serve/', 'node/', 'replica/', 'segment/', 'wire/'],
  'features/key-index/': ['features/key-index/', 'serve/', 'node/', 'replica/', 'segment/', 'index/', 'wire/'],
  'features/schedules/core/': ['features/schedules/core/', 'replica/modules/schedules/schedule.ts', 'replica/records/unpack.ts', 'wire/'],
  'features/mirrors/': ['features/mirrors/', 'features/forwards/', 'features/schedules/', 'features/cron/', 'features/groups/', 'features/compaction/', 'features/key-index/', 'serve/', 'node/', 'replica/', 'segment/', 'wire/', 'text/'],
  'features/cron/': ['features/cron/', 'serve/', 'node/', 'replica/', 'index/', 'wire/'],
  'features/forwards/': ['features/forwards/', 'kafka-wire/', 'features/dead-letters/', 'outbound/timeout.ts', 'serve/', 'node/', 'replica/', 'segment/', 'index/', 'wire/', 'text/'],
  'features/bucket/': ['features/bucket/', 'node/', 'replica/', 'raft/', 'segment/', 'index/', 'wire/', 'text/'],
  'features/bucket/stores/': ['features/bucket/stores/', 'features/bucket/store.ts', 'features/bucket/hedge.ts', 'outbound/', 'files/', 'client/types.ts', 'text/'],
  'features/pool/': ['features/pool/', 'features/bucket/', 'features/forwards/', 'serve/', 'node/', 'replica/', 'wire/', 'text/'],
  'features/dead-letters/': ['features/dead-letters/', 'replica/replica.ts', 'index/disk.ts', 'wire/'],
  'outbound/': ['outbound/', 'client/types.ts', 'tls/', 'wire/', 'text/'],
  'features/forwards/targets/': ['outbound/', 'kafka-wire/', 'replica/modules/forwards/kafka-rounds.ts', 'features/forwards/', 'client/', 'tls/', 'wire/', 'text/'],
  'features/push/': ['features/push/', 'features/forwards/targets/', 'outbound/', 'client/', 'wire/', 'text/'],
  'serve/': ['serve/', 'node/', 'catalog/', 'replica/', 'segment/', 'index/', 'wire/', 'text/'],
  'tls/': ['tls/', 'segment/gates.ts', 'segment/log-options.ts', 'wire/', 'text/printable.ts', 'text/units.ts'],
  'kafka/': ['kafka/', 'kafka-wire/', 'features/compaction/policy.ts', 'index/disk.ts', 'memory-gate/', 'serve/', 'node/', 'replica/', 'segment/', 'text/', 'wire/'],
  'memory-gate/': ['memory-gate/', 'tls/stall-timer.ts', 'node/memory-budget.ts', 'wire/session/ports.ts'],
  'http/': ['http/', 'memory-gate/', 'monitor/', 'features/key-streams/', 'features/forwards/', 'features/schedules/', 'features/cron/', 'features/groups/', 'client/batches.ts', 'client/log-description.ts', 'client/types.ts', 'page/sight.ts', 'membership/', 'node/', 'peers/', 'replica/', 'tls/', 'wire/', 'start/config.ts', 'text/', 'start/start-checks.ts'],
  'monitor/': [
    'monitor/', 'page/sight.ts', 'page/format.ts', 'page/push-state.ts', 'start/config.ts', 'start/start-checks.ts',
    'features/', 'tls/', 'node/', 'membership/', 'peers/', 'replica/', 'text/', 'wire/',
  ],
  'page/': ['page/', 'text/units.ts', 'wire/statistics.ts', 'wire/groups/task-format.ts', 'wire/groups/task-steps.ts', ...PAGE_TYPES],
  'files/': ['files/', 'text/'],
  'text/': ['text/', 'wire/bytes.ts'],
};

/** The composition root and the commands may import anything below them. */
export const ROOTS: readonly string[] = [
  'launcher.ts', 'health.ts', 'main.ts', 'cli/', 'embedded.ts', 'pooled.ts', 'sidecar.ts', 'wiring/', 'access/', 'start/',
];

/** Files that may touch clocks, randomness, timers, sockets and files. */
export const OUTSIDE: readonly string[] = [
  ...ROOTS, 'text/logger.ts', 'http/', 'monitor/remote.ts', 'page/', 'tls/', 'client/', 'features/forwards/targets/', 'segment/disk/', 'segment/lock/',
  'features/bucket/stores/', 'features/push/', 'outbound/', 'files/',
];

export interface Ban {
  readonly pattern: RegExp;
  readonly use: string;
}

/** Banned in src outside of OUTSIDE. */
export const BANS: readonly Ban[] = [
  { pattern: /\bDate\.now\b|\bnew Date\(\s*\)/, use: 'the Clock port or a `nowMs` argument' },
  { pattern: /\bperformance\.now\b|\bprocess\.hrtime\b/, use: 'the Clock port' },
  { pattern: /\bMath\.random\b/, use: 'the injected random function' },
  { pattern: /\bcrypto\.random|\brandom(Bytes|UUID|Int)\b[^;]*from 'node:crypto'/, use: 'the injected random function' },
  { pattern: /\bset(Timeout|Interval|Immediate)\b/, use: 'ticks, or the injected defer' },
  { pattern: /from 'node:(fs|fs\/promises|net|tls|dgram|http|https|http2|child_process|worker_threads|os)'/, use: 'a port' },
  { pattern: /\bMath\.(log|log2|log10|exp|pow)\b/, use: 'integer arithmetic or a table: engine versions differ' },
];

/** Banned in all TypeScript of the project. */
export const BANS_EVERYWHERE: readonly Ban[] = [
  { pattern: /^\s*(export\s+)?(const\s+)?enum\s/m, use: 'an `as const` object and a union type' },
  { pattern: /^export \* from/m, use: 'direct imports: no barrel files' },
  { pattern: /\bdns\.lookup\b/, use: 'dns.resolve: a hung resolver must not take the thread pool' },
  { pattern: /\b(FIXME|XXX|HACK)\b/, use: 'an issue' },
];

/** Packages that may be imported, and where. */
export const PACKAGES: Readonly<Record<string, RegExp>> = {
  '@noble/hashes': /^(src|test|conformance)\//,
  zod: /^src\/start\/config\.ts$/,
  uvu: /^(test|conformance)\//,
  esbuild: /^(conformance\/selftest|test\/(fuzz|sim|planted))\//,
  typescript: /^test\/(tidy\/|support\/public-fields\.ts$)/,
  sidelog: /^test\/cli\/package\.test\.ts$/,
};

/** Files directly inside one folder of src. */
export const FOLDER_FILES_MAX = 32;

/** Lines of one function, with all that is inside. */
export const FUNCTION_LINES_MAX = 60;

/** Where code may look into a text for people, and why. `code` is a part of the line; without it, the whole file. */
export const SENTENCE_READERS: readonly { file: string; code?: string; why: string }[] = [
  { file: 'cli/command.ts', code: 'said', why: "Node's parseArgs names the option only in its message" },
  { file: 'features/bucket/stores/gcs/api.ts', code: 'No such object', why: 'saves a listing, which decides otherwise' },
  { file: 'cli/unreachable.ts', code: 'said', why: "OpenSSL's reasons" },
  { file: 'outbound/http-exchange.ts', code: 'wrong version number', why: "OpenSSL's reasons" },
  { file: 'http/server.ts', code: 'Parse Error', why: "shortens the HTTP parser's message" },
  { file: 'cli/bench/command.ts', code: 'const reason', why: "shortens the system's message" },
  { file: 'cli/groups/program.ts', code: 'said', why: "the output of the user's program" },
  { file: 'features/groups/search/cause.ts', why: "groups the errors of the user's jobs" },
  { file: 'start/start-checks.ts', code: 'Max open files', why: "the kernel's table of limits" },
  { file: 'start/forwards/secret-files.ts', code: 'BEGIN CERTIFICATE', why: 'PEM' },
  { file: 'cli/certs/certs.ts', code: 'BEGIN CERTIFICATE', why: 'PEM' },
  { file: 'cli/main.ts', code: 'PRIVATE KEY', why: 'hides secrets in any message' },
  { file: 'cli/main.ts', code: 'shortened(word', why: 'shortens an over-long word in any message' },
  { file: 'cli/page.ts', code: 'line.test', why: 'counts lines and characters' },
  { file: 'cli/connection.ts', code: '=== undefined || message.includes(', why: 'does not print a detail twice' },
  { file: 'cli/cluster/status.ts', code: "split('\\n', 1)", why: 'shows the first line' },
  { file: 'start/config.ts', code: 'replace(/\\s+/g', why: 'makes one line of it' },
  { file: 'segment/damage.ts', code: 'replace(path', why: 'makes a path absolute' },
];
