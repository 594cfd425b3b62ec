// The dashboard's rows when the viewed node stops leading a log.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { COMPACTION_REPORT } from '../../src/monitor/reports/compaction.ts';
import { CRON_REPORT } from '../../src/monitor/reports/cron.ts';
import { GROUP_REPORT } from '../../src/monitor/reports/groups.ts';
import { SCHEDULE_REPORT } from '../../src/monitor/reports/schedules.ts';
import { ErrorCode, ProtocolError } from '../../src/wire/errors.ts';

const test = suite('monitor/cluster-view');

async function rowsAfterLosingLeadership(invoke) {
  const view = GROUP_REPORT.clusterView();
  view.merge({ groups: [{ log: 'jobs', group: 'mail', backlog: 4, deadWaiting: 0 }] });
  view.merge({ groups: [] });
  const service = { open: () => ({ invoke, end() {} }) };
  await Promise.all(view.refresh({ facts: {}, service, userLogs: ['jobs'], scheduledLogs: [] }));
  return view.merge({ groups: [] }).groups.map(({ group, isStale }) => ({ group, isStale }));
}

test('a group stays listed as unknown while its log has no leader', async () => {
  const rows = await rowsAfterLosingLeadership(() => Promise.reject(new ProtocolError(ErrorCode.NO_LEADER)));
  assert.equal(rows, [{ group: 'mail', isStale: true }]);
});

test('a group disappears once the new leader reports that it was deleted', async () => {
  assert.equal(await rowsAfterLosingLeadership(async () => ({ groups: [] })), []);
});

test("the end of another node's group is the end of its log, although the group has skipped jobs", async () => {
  const group = { group: 'mail', nextOffset: 5, backlog: 2, waiting: 0, held: 0, delayed: 0, dying: 0 };
  const logs = { invoke: async () => ({ groups: [group] }), confirmedState: async () => ({ nextOffset: 5 }) };
  const service = { open: () => ({ ...logs, end() {} }) };
  const view = GROUP_REPORT.clusterView();
  await Promise.all(view.refresh({ facts: {}, service, userLogs: ['jobs'], scheduledLogs: [] }));
  assert.is(view.merge({ groups: [] }).groups[0].end, 5);
});

/** Returns the rows of `field` after one query that finds no leader. `ledBefore` are this node's earlier rows. */
async function rowsWithoutLeader(report, field, ledBefore) {
  const view = report.clusterView();
  view.merge({ [field]: ledBefore });
  const invoke = () => Promise.reject(new ProtocolError(ErrorCode.NO_LEADER));
  const service = { open: () => ({ invoke, end() {} }) };
  const replicated = () => ({ groups: ['mail'], crons: [{ name: 'report', nextDue: 1, lateMs: 90_000 }] });
  await Promise.all(
    view.refresh({ facts: {}, service, userLogs: ['jobs'], scheduledLogs: ['jobs'], replicated }),
  );
  return view.merge({ [field]: [] })[field];
}

for (const [report, field, row] of [
  [CRON_REPORT, 'crons', { log: 'jobs', count: 2, lateMs: 90_000, blocked: null }],
  [SCHEDULE_REPORT, 'schedules', { log: 'jobs', pending: 2, lateMs: 90_000, blocked: null }],
]) {
  test(`${field} stay listed while their log has no leader, and their old values cause no warning`, async () => {
    const rows = await rowsWithoutLeader(report, field, [row]);
    assert.equal(rows, [{ ...row, isStale: true }]);
    assert.equal(report.warnings[0].findings({ [field]: rows }), []);
  });
}

test('a dashboard that is opened during an outage lists groups, crons and schedules as unknown', async () => {
  const reports = { groups: GROUP_REPORT, crons: CRON_REPORT, schedules: SCHEDULE_REPORT };
  for (const [field, report] of Object.entries(reports)) {
    const rows = await rowsWithoutLeader(report, field, []);
    assert.equal(
      rows.map(({ log, isStale }) => [log, isStale]),
      [['jobs', true]],
      field,
    );
  }
});

test("compaction shows the leader's failure, also without a replica, and plain logs are not queried", async () => {
  const settings = { retainMs: 1000, retainBytes: 0 };
  const replicas = { plain: { descriptor: {} }, near: { descriptor: { isCompacted: true } }, far: null };
  const facts = { node: { directory: { find: (log) => ({ log: { settings }, here: replicas[log] }) } } };
  const asked = [];
  const invoke = async (_, { log }) => {
    asked.push(log);
    return { enabled: 1, countedMs: 0, liveKeys: 0, failure: 'EIO', overdueNodes: ['n3'] };
  };
  const view = COMPACTION_REPORT.clusterView();
  const service = { open: () => ({ invoke, end() {} }) };
  await Promise.all(view.refresh({ facts, service, userLogs: Object.keys(replicas) }));
  const { compactedLogs } = view.merge({
    compactedLogs: [{ log: 'near', failure: '', overdueNodes: ['n1'] }],
  });
  assert.equal(asked, ['near', 'far']);
  assert.equal(
    compactedLogs.map(({ log, liveKeys, failure, overdueNodes }) => [log, liveKeys, failure, overdueNodes]),
    [
      ['far', null, 'EIO', ['n3']],
      ['near', null, 'EIO', ['n1', 'n3']],
    ],
  );
});

test.run();
