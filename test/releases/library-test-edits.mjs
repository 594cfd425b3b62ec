// The only edits that library-tests.mjs makes to a release's tests. A new row may change the expected text of
// an error, and nothing else. Any other failure means that a library has broken a released program.
// Each row has a file, the released source text, and its replacement.

const ERROR_TEXTS = [
  // Since 0.5, a stack trace follows the message of a failed job.
  ['test/libraries/scenarios.ts', 'the root$/)', 'the root$/m)'],
  ['test/workers/client.test.ts', 'assert.is(letters.broken,', "assert.is(letters.broken.split('\\n')[0],"],
  ['docs/guides/python.md', '["dead-error"].decode())', '["dead-error"].decode().splitlines()[0])'],
  // Since 0.8, the advice names this command by its new name.
  ['test/workers/client.test.ts', '.*cluster upgrade/', '.*upgrade finalize/'],
  ['test/client/groups/client.test.ts', '.*cluster upgrade/', '.*upgrade finalize/'],
  // The server stores its own message if the lease ends before the worker's report arrives.
  ...['workers', 'client/groups'].map((folder) => [
    `test/${folder}/managing.test.ts`,
    `"group's timeout of 200 ms"`,
    "/group's timeout of 200 ms|^the attempt timed out$/",
  ]),
];

// The releases contradict each other here, so the older tests check what the later ones do.
const CHANGED_BY_A_RELEASE = [
  // Since 0.4, `server.features` has more than two fields.
  [
    'test/workers/client.test.ts',
    'client.server.features, { originCursor: false, groups: false }',
    '[client.server.features.originCursor, client.server.features.groups], [false, false]',
  ],
  // Since 0.5, an append without an offset continues in a log that was replaced.
  [
    'test/client/client.test.ts',
    "of [client.produce('t', value('b')), client.fetch(",
    "of [client.produce('t', value('b'), { expectedOffset: 0 }), client.fetch(",
  ],
  // Since 0.11, a handler that has read its signal and returns after the abort is not done.
  ...['workers', 'client/groups'].map((folder) => [
    `test/${folder}/deploy.test.ts`,
    "1]],\n  );\n  assert.is((await client.groups.describe(log, 'g')).done, 1);",
    "1], ['done', 1]],\n  );\n  assert.is((await client.groups.describe(log, 'g')).done, 0);",
  ]),
  // Since 0.11, an append that may have been stored is retriable only if it has an idempotency key.
  ['test/client/client.test.ts', 'outcomeUnknown && error.retriable', 'outcomeUnknown && !error.retriable'],
  // Since 0.11, a worker retires a cron that its code lacks, instead of warning about it.
  ['clients/python/tests/long/test_task_setup.py', `'the cron "echo"' in caplog.text and `, ''],
  // Since 0.11, a Python reader stores its start before its first read.
  ...['clients', 'libraries/examples'].map((folder) => [
    `test/${folder}/foreign.ts`,
    "assert.is(await read(), '');\n      await ours.produce('default', { value: 'trimmed' });",
    "await ours.produce('default', { value: 'trimmed' });",
  ]),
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
  // Since 0.11, a guard replaces the warning about a field that an input has lost.
  ...['an_excluded_field_causes_one_warning', 'nan_in_a_model_is_refused_or_reported'].map((name) => [
    'clients/python/tests/long/test_task_values.py',
    `def test_${name}`,
    `def omitted_${name}`,
  ]),
];

// Since 0.8, a read by key without a start succeeds on a compacted log after a pass. An expired start still fails.
// Later releases have the same calls, and expect them to succeed.
const ONLY_IN_0_7 = [
  ['clients/python/tests/test_table.py', 'fetch_key(log, "kept")', 'fetch_key(log, "kept", start=1)'],
  [
    'clients/go/table_test.go',
    '"kept", sidelog.FetchKeyOptions{})',
    '"kept", sidelog.FetchKeyOptions{From: 1})',
  ],
  ['clients/go/table_test.go', '"kept", 0, takeOne', '"kept", 1, takeOne'],
];

// This test passes objects of an internal class to the library, so it is not registered.
const USES_INTERNALS = ['workers', 'client/groups'].map((folder) => [
  `test/${folder}/results.test.ts`,
  "test('a caller awaits what the",
  "void ('a caller awaits what the",
]);

// This test loses a response by patching a private method, which a producer has not called since 0.11.
const PATCHES_INTERNALS = [
  ['self.log), self.client._call', 'self.log), sidelog.Producer._run_next'],
  ['lose_answer(request):\n            call(request)', 'lose_answer(*args):\n            call(*args)'],
  ['(self.client, "_call", lose_answer)', '(sidelog.Producer, "_run_next", lose_answer)'],
].map((edit) => ['test/libraries/habits.py', ...edit]);

export function editsOf(version) {
  return [
    ...ERROR_TEXTS,
    ...CHANGED_BY_A_RELEASE,
    ...USES_INTERNALS,
    ...PATCHES_INTERNALS,
    ...(version === '0.7.0' ? ONLY_IN_0_7 : []),
  ];
}

/** By release. These files need the values of `ErrorCode` to be numbers. Since 0.2 they are names. */
export const OMITTED_FILES = new Map([
  ['0.1', ['client', 'producer', 'subscription'].map((name) => `test/client/${name}.test.ts`)],
]);
