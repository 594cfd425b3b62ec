// Several addresses: when the client moves to another node, and when it must not.
import { randomBytes } from 'node:crypto';
import { Skip } from '../../engine/failure.ts';
import { batchOf } from '../../wire/batch.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { APPENDS, LOG } from '../context.ts';
import type { Request } from '../server/request.ts';
import { editFields, refusal } from '../server/request.ts';
import { fill, notLeader } from './help.ts';
import { FOUR, followTwo, openReads, READS, resumed, seen } from './reading.ts';

const define = clientArea('failover');
const NODE_FAULTS = ['TIMEOUT', 'LOG_STOPPED', 'INTERNAL'];
const OUTAGE_APPENDS = 20;
/** After one round of the addresses, a client that stays for this long at each node passes. */
const STAY_MS = 250;

const addNodes = (t: ClientContext, count: number): Promise<string[]> =>
  Promise.all(Array.from({ length: count }, () => t.server.addNode()));

/** Appends once more if the first append fails: the client may have sent it before it noticed a closed connection. */
async function appendsEventually(t: ClientContext): Promise<void> {
  if ((await t.answer(t.append('x'))).error !== undefined) await t.ok(t.append('y'));
}

const addressCases = [
  define(
    'addresses-down',
    'CLIENT-44',
    'The client finds the one address that accepts connections.',
    async (t) => {
      const addresses = await addNodes(t, 3);
      let alive = addresses[2]!;
      t.server.stopListening(addresses[0]!);
      t.server.onConnection = (connection) => {
        if (connection.node !== alive) connection.drop();
      };
      await t.connectAndAppend({ addresses });
      // The search must wrap around the end of the list.
      alive = addresses[1]!;
      t.server.dropConnections();
      await appendsEventually(t);
    },
  ),
  define(
    'leader-gone',
    'CLIENT-44',
    'The client returns to its addresses when a hinted leader is gone.',
    async (t) => {
      await t.connectAndAppend({ addresses: await addNodes(t, 2) });
      const leader = await t.server.addNode();
      t.server.once(APPENDS, (request) => request.refuse(notLeader(leader)));
      await appendsEventually(t);
      t.server.stopListening(leader);
      t.server.dropConnections();
      await appendsEventually(t);
    },
  ),
  define(
    'wrong-cluster',
    'CLIENT-45',
    'The client does not use an address of another cluster.',
    async (t) => {
      const addresses = await addNodes(t, 3);
      const { node } = (await t.connectAndAppend({ addresses })).connection;
      const foreignId = randomBytes(16);
      let foreign: string | undefined;
      t.server.on(['HELLO'], (request) => {
        foreign ??= request.connection.node;
        if (request.connection.node !== foreign) request.serve();
        else if ((request.fields['cluster_id'] as Buffer).every((byte) => byte === 0)) {
          request.serve(editFields(() => ({ cluster_id: foreignId })));
        } else {
          request.refuse(refusal('WRONG_CLUSTER'));
          request.connection.drop();
        }
      });
      t.server.stopListening(node);
      t.server.dropConnections();
      await appendsEventually(t);
      const strays = t.server.requestsOf(APPENDS).filter(({ connection }) => connection.node === foreign);
      t.equal(strays.length, 0, 'the appends that went to the other cluster');
    },
  ),
];

const nodeCases = [
  define(
    'node-faults',
    'CLIENT-46',
    'The client moves after TIMEOUT, LOG_STOPPED and INTERNAL.',
    async (t) => {
      await t.connectAndAppend({ addresses: await addNodes(t, NODE_FAULTS.length + 1) });
      for (const code of NODE_FAULTS) {
        const n = t.append('x');
        const refused = await t.hold(APPENDS);
        refused.refuse(refusal(code));
        await t.answer(n);
        await t.ok(t.append('y'));
        const { node } = t.server.requestsOf(APPENDS).at(-1)!.connection;
        t.check(node !== refused.connection.node, `the node after ${code}`, 'another node', 'the same');
      }
    },
  ),
  define(
    'reader-cut-off',
    'CLIENT-4',
    'A reader leaves a node that keeps returning NO_LEADER.',
    async (t) => {
      const n = await followTwo(t, { addresses: await addNodes(t, 2) });
      const { node } = t.server.requestsOf(READS).at(-1)!.connection;
      t.server.on(READS, (request) =>
        request.connection.node === node ? request.refuse(refusal('NO_LEADER')) : request.serve(),
      );
      for (const open of openReads(t)) open.end('NO_LEADER');
      fill(t, [batchOf('c', 'd')]);
      // The client first waits for an election, and its pauses have grown by then.
      await t.journal.within(t.patienceMs, () => t.adapter.answers.get(n));
      t.equal(seen(await resumed(t, n)), FOUR, 'the records');
    },
  ),
  define(
    'open-requests',
    'CLIENT-49',
    'A client that moves still receives its open responses.',
    async (t) => {
      await t.connectAndAppend({ addresses: await addNodes(t, 2) });
      await t.ok(t.append('first', { log: 'other' }));
      const slow = t.append('x');
      const open = await t.hold(APPENDS);
      let failed: Request | undefined;
      t.server.once(APPENDS, (request) => {
        failed = request;
      });
      const failing = t.append('y', { log: 'other' });
      await t.journal.within(t.patienceMs, () => failed);
      if (failed?.connection !== open.connection)
        throw new Skip('pipelining', 'the client has one request at a time on a connection');
      failed.refuse(refusal('LOG_STOPPED'));
      await t.answer(failing);
      await t.allowFor(100);
      if (open.isOpen) open.serve();
      await t.ok(slow);
      t.equal(t.server.values(LOG), ['first', 'x'], 'the log');
    },
  ),
  define('cluster-down', 'CLIENT-47', 'The client does not keep moving while all nodes fail.', async (t) => {
    const addresses = await addNodes(t, 2);
    await t.connectAndAppend({ addresses });
    t.server.on(APPENDS, (request) => request.refuse(refusal('LOG_STOPPED')));
    const [before, beganMs] = [t.server.connections.length, performance.now()];
    for (let i = 0; i < OUTAGE_APPENDS; i++) await t.answer(t.append('x'));
    const allowed = 2 * addresses.length + Math.ceil((performance.now() - beganMs) / STAY_MS);
    const moves = t.server.connections.length - before;
    t.check(moves <= allowed, 'the number of new connections', `at most ${allowed}`, moves);
  }),
];

export const failoverCases = [...addressCases, ...nodeCases];
