// A user who searches the reference for a warning of `sidelog status` or the dashboard must find it.
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { describeReports } from '../../src/cli/status-reports.ts';
import { findingsOf, WARNINGS } from '../../src/monitor/warnings.ts';
import { globSync } from '../support/glob.mjs';

const test = suite('monitor/warnings');

const contains = (text, phrase) => phrase.split('…').every((part) => text.includes(part));
const isExplained = (text, { phrases }) => phrases.some((phrase) => contains(text, phrase));

const FORWARD = { name: 'out', log: 'out', state: 'idle', behind: 3, oldestAgeMs: 1, lastError: '' };
const GROUP = { log: 'jobs', group: 'mail', blockedReason: '', backlog: 5, inWork: 2, unattendedMs: 20_000 };
const PUSH = { log: 'hooks', group: 'send', state: 'active', lastError: '' };
const DUE = { log: 'jobs', pending: 1, next: 'report', nextDue: 0, lateMs: 60_000, blocked: null };
const COMPACTED = {
  log: 'table',
  overdueNodes: [],
  failure: '',
  retainMs: 1,
  retainBytes: 0,
  countedMs: null,
  liveKeys: null,
  liveBytes: null,
  garbageBytes: null,
  keylessExpired: 0,
};
const HEALTHY = {
  compactedLogs: [COMPACTED],
  forwards: [FORWARD],
  groups: [GROUP],
  pushes: [PUSH],
  schedules: [DUE],
  crons: [DUE],
};
const OVERDUE = [
  { ...DUE, lateMs: 61_000 },
  { ...DUE, blocked: 'the log is full' },
];
const UNHEALTHY = {
  clockSuspect: true,
  overtakenPositions: [{ log: 'orders', position: 'audit', offset: 2, logStart: 5, lost: 3 }],
  bucket: { state: 'away', ack: 'disk', problem: '' },
  forwards: [
    ...['retrying', 'held', 'unconfigured'].map((state) => ({ ...FORWARD, state })),
    { ...FORWARD, isRefused: true },
    { ...FORWARD, compactedTarget: 'table', deadWaiting: 1, lost: 0 },
  ],
  compactedLogs: [
    {
      ...COMPACTED,
      otherCopies: ['set-aside/a-1'],
      keylessRetained: 2,
      overdueNodes: ['n3'],
      failure: 'EIO',
      retainMs: 0,
      retainBytes: 1,
      unmetLag: 'inactive',
    },
    { ...COMPACTED, unmetLag: 'shortened' },
  ],
  forwardsElsewhere: ['other'],
  groups: [{ ...GROUP, isUnattended: true, paused: true, blockedReason: 'records cannot be read: EIO' }],
  pushes: ['unreachable', 'blocked', 'backing-off'].map((state) => ({
    ...PUSH,
    state,
    lastError: 'refused',
  })),
  schedules: OVERDUE,
  crons: OVERDUE,
};
const snapshotOf = (status) => ({ ...status, status });

test('a warning appears only on an unhealthy node, and contains one of its phrases', () => {
  const messagesOf = (warning, status) =>
    [
      warning.lines?.(status, { age: String }),
      warning.findings?.(snapshotOf(status)).map(({ message }) => message),
    ].filter(Boolean);
  for (const warning of WARNINGS) {
    assert.equal(messagesOf(warning, HEALTHY).flat(), []);
    for (const messages of messagesOf(warning, UNHEALTHY)) {
      assert.ok(messages.length > 0, `add the condition of "${warning.phrases[0]}" to UNHEALTHY`);
      for (const message of messages) assert.ok(isExplained(message, warning), message);
    }
  }
});

test('every problem in the health report of a cluster is declared', () => {
  const source = ['src/catalog/diagnosis.ts', 'src/node/cluster/report.ts'].map((path) => readFileSync(path));
  const problems = source.join('').match(/\bproblem(:| =) ['`][^'].*/g);
  assert.ok(problems.length > 20);
  const undeclared = problems.filter((text) => !WARNINGS.some((warning) => isExplained(text, warning)));
  assert.equal(undeclared, [], 'declare them in src/monitor/warnings.ts');
});

test('every declared phrase occurs in the source outside its declaration and comments', () => {
  const source = globSync('src', '.ts')
    .map((path) => readFileSync(path, 'utf8'))
    .join('\n')
    .replace(/phrases: \[[^\]]*\]|^ *(\/\/|\/?\*).*/gm, '');
  const stale = WARNINGS.flatMap(({ phrases }) => phrases).filter((phrase) => !contains(source, phrase));
  assert.equal(stale, []);
});

test('a queue with a stopped push is not also reported as having no worker', () => {
  const groups = [{ ...GROUP, log: PUSH.log, group: PUSH.group, isUnattended: true }];
  const findings = findingsOf(snapshotOf({ ...HEALTHY, groups, pushes: [{ ...PUSH, state: 'blocked' }] }));
  assert.equal(
    findings.map(({ message }) => message),
    ['the push cannot claim jobs, so jobs wait and use no attempts'],
  );
});

test('the command calls claimed jobs running', () => {
  assert.match(describeReports(HEALTHY), /BACKLOG +RUNNING .*\nmail +jobs +5 +2 /);
  assert.match(describeReports(HEALTHY), /PUSH +TARGET +STATE +RUNNING /);
});

test.run();
