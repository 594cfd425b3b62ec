// The dashboard's rows when the viewed node stops leading a log.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { GROUP_REPORT } from '../../src/monitor/reports/groups.ts';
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

test.run();
