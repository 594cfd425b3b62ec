// The only edits that library-tests.mjs makes to the latest release's tests. Each one states its reason.
// Any other failure means that a library has broken a released program.
// Each row has a file, the released source text, and its replacement.

const CHANGED_BEHAVIOR = [
  // Since 0.11, a handler that has read its signal and returns after the abort is not done.
  [
    'test/client/groups/deploy.test.ts',
    "1]],\n  );\n  assert.is((await client.groups.describe(log, 'g')).done, 1);",
    "1], ['done', 1]],\n  );\n  assert.is((await client.groups.describe(log, 'g')).done, 0);",
  ],
  // Since 0.11, an append that may have been stored is retriable only if it has an idempotency key.
  ['test/client/client.test.ts', 'outcomeUnknown && error.retriable', 'outcomeUnknown && !error.retriable'],
  // Since 0.11, a worker retires a cron that its code lacks, instead of warning about it.
  ['clients/python/tests/long/test_task_setup.py', `'the cron "echo"' in caplog.text and `, ''],
  // Since 0.11, the Python library requires Python 3.15, so mypy cannot parse it as 3.8.
  ['test/libraries/guides.test.ts', '--python-version 3.8', '--python-version 3.15'],
  // Since 0.11, a Python reader stores its start before its first read.
  [
    'test/libraries/examples/foreign.ts',
    "assert.is(await read(), '');\n      await ours.produce('default', { value: 'trimmed' });",
    "await ours.produce('default', { value: 'trimmed' });",
  ],
  [
    'test/support/rollback.ts',
    "await append(client, ['kept']);",
    "await client.positions.put('clicks', 'stored', 0); await append(client, ['kept']);",
  ],
  [
    'test/libraries/examples/foreign.ts',
    "'clicks', '--position', 'reader'",
    "'clicks', '--position', 'stored'",
  ],
  ['test/libraries/examples/foreign.ts', "log.position('reader'), null", "log.position('stored'), 0"],
  // Since 0.11, the table checkpoints of a log with fsync end with a term. The manual does not give their format.
  ['clients/go/table_test.go', 'events[index].Checkpoint, uid+', 'events[index].Checkpoint[:34], uid+'],
  [
    'clients/python/tests/test_table.py',
    '[event.checkpoint for event in events] ==',
    '[event.checkpoint[:34] for event in events] ==',
  ],
  // Since 0.11, a guard replaces the warning about a field that an input has lost.
  ...['an_excluded_field_causes_one_warning', 'nan_in_a_model_is_refused_or_reported'].map((name) => [
    'clients/python/tests/long/test_task_values.py',
    `def test_${name}`,
    `def omitted_${name}`,
  ]),
];

// These tests use names or behavior that the manual of 0.10 does not teach, and that 0.11 has removed.
const REMOVED_NAMES = [
  // This test is about Python's low-level names and its raw socket.
  [
    'test/libraries/habits.py',
    'def test_a_program_for_the_one_file',
    'def omitted_a_program_for_the_one_file',
  ],
  // These tests are about the retry with the fingerprint of 0.5.
  ['clients/go/frames_test.go', 'func TestATracedRetryMatches', 'func omittedATracedRetryMatches'],
  [
    'clients/python/tests/test_identity.py',
    'def test_a_request_of_the_prev',
    'def omitted_a_request_of_the_prev',
  ],
  // This test lists the methods that only the blocking client has.
  ['clients/python/tests/test_admin.py', '{"ask", "exchange", "read", "work"', '{"work"'],
  // The other tests only prepare their data with low-level names.
  ...[
    ['identity', 'other.ask(0x12, sidelog.text(log) + sidelog.NO_EXT)', 'other.delete_log(log)'],
    [
      'resend',
      'ask(delete_log, len(log).to_bytes(2, "big") + log.encode() + sidelog.NO_EXT)',
      'delete_log(log)',
    ],
    [
      'admin',
      'ask(request.op, request.payload)',
      '_call(protocol.Request(request.op, request.payload, protocol.raw))',
    ],
    ['table', 'import records, wire', 'import records, request, wire'],
    [
      'table',
      'ask(wire.PRODUCE, head + batch)',
      '_call(request.Request(wire.PRODUCE, head + batch, request.raw))',
    ],
    ['table', 'sidelog.encode', 'records.encode'],
    ['table', 'sidelog.KEY', 'records.KEY'],
  ].map(([name, ...edit]) => [`clients/python/tests/test_${name}.py`, ...edit]),
];

// This test passes objects of an internal class to the library, so it is not registered.
const USES_INTERNALS = [
  ['test/client/groups/results.test.ts', "test('a caller awaits what the", "void ('a caller awaits what the"],
];

// This test loses a response by patching a private method, which a producer has not called since 0.11.
const PATCHES_INTERNALS = [
  ['self.log), self.client._call', 'self.log), sidelog.Producer._run_next'],
  ['lose_answer(request):\n            call(request)', 'lose_answer(*args):\n            call(*args)'],
  ['(self.client, "_call", lose_answer)', '(sidelog.Producer, "_run_next", lose_answer)'],
].map((edit) => ['test/libraries/habits.py', ...edit]);

// Since 0.11, the Go library requires Go 1.27. `go mod tidy` makes this edit in an application's go.mod.
const GO_VERSION = ['clients/go/go.mod', 'test/libraries/support.ts'].map((path) => [
  path,
  'go 1.22',
  'go 1.27',
]);

export function editsOf() {
  return [...CHANGED_BEHAVIOR, ...REMOVED_NAMES, ...USES_INTERNALS, ...PATCHES_INTERNALS, ...GO_VERSION];
}
