// A log with the group `tasks`, whose jobs a test enqueues and settles one at a time.
import { connect } from '../../../src/client/client.ts';
import { encodeJobId } from '../../../src/wire/groups/job-id.ts';
import { checkpointKeyOf, journalLogOf } from '../../../src/wire/groups/task-format.ts';
import { endAll } from '../../support/sidecar.ts';

const RECORD = { key: 'acme', value: '{"order":7}', headers: [['task', 'invoice']] };
const clients = [];

export const withTypo = (id) => `${id.slice(0, 35)}${id[35] === 'A' ? 'B' : 'A'}${id.slice(36)}`;

export async function createQueue(connection, log, group = 'tasks') {
  const client = await connect(connection);
  clients.push(client);
  await client.logs.create(log);
  await client.groups.create(log, group, { leaseMs: 600_000 });
  const { logUid } = await client.logs.describe(log);
  const idAt = (offset) => encodeJobId({ kind: 'appended', logUid, offset });
  const delayedId = (scheduleId) => encodeJobId({ kind: 'delayed', logUid, scheduleId });
  return {
    client,
    logUid,
    idAt,
    delayedId,
    enqueue: async () => idAt((await client.produce(log, [RECORD])).baseOffset),
    delay: async () => delayedId((await client.schedule(log, [RECORD], { afterMs: 3_600_000 })).firstId),
    async settle(settlement = {}) {
      const [{ token, record }] = await client.claim(log, group, { maxWaitMs: 60_000 });
      await client.settle(log, group, [{ token, ...settlement }]);
      await client.groups.waitForJob(log, group, record.offset);
    },
  };
}

/** Claims the next job, stores `checkpoints` (JSON texts) as its steps, and snoozes it. */
export async function snoozeWithSteps({ client }, log, checkpoints, error) {
  const [{ token, record }] = await client.claim(log, 'tasks', { maxWaitMs: 60_000 });
  const journal = journalLogOf(log);
  await client.logs.create(journal, { keyIndex: true });
  const key = checkpointKeyOf(record.offset, record.appendTime);
  await client.produce(
    journal,
    checkpoints.map((value) => ({ key, value })),
  );
  await client.settle(log, 'tasks', [{ token, action: 'snooze', delayMs: 3_600_000, error }]);
}

export async function cleanUp() {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  await endAll();
}
