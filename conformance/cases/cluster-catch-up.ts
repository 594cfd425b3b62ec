// §13: a node that was down must learn all that it missed, also if the records that carried it have been trimmed.
import type { Context } from '../engine/context.ts';
import type { NodeEndpoint } from '../engine/target.ts';
import { NONE } from '../wire/layouts.ts';
import { describe, fetch, FROM } from './help.ts';
import { clusterCase, type Nodes } from './nodes.ts';
import { checkLog } from './restarts/check-state.ts';
import { hardestCrash } from './restarts/rounds.ts';
import { summarize } from './restarts/sequence.ts';
import { RestartedServer } from './restarts/server.ts';
import { alterOneSetting, fill, populate, type Step } from './restarts/steps.ts';
import { TrackedLog } from './restarts/tracked-log.ts';

const LINEARIZABLE = 1;
const VOTER = 1;
const SETTINGS = { replication: 3 };

async function changeState(log: TrackedLog): Promise<void> {
  await log.initProducer('a');
  await log.appendAs('a');
  await log.appendAs('b');
  await log.putPosition('a', NONE);
  await log.putPosition('b', log.model.end);
  await log.raiseFence(3n);
  await alterOneSetting(log);
}

function trimmedBehind(batchesLeft: number): Step {
  return async (log) => {
    await changeState(log);
    await fill(log, 2.3);
    await log.trim(log.model.kept.at(-1 - batchesLeft)!.nextOffset);
  };
}

/** What happens to each log while the node is down. */
const CHANGES: readonly Step[] = [
  changeState,
  trimmedBehind(2),
  trimmedBehind(0),
  (log) => log.delete(),
  async (log) => {
    await log.delete();
    await log.create(SETTINGS);
    await log.append();
  },
];

async function connectToLeader(nodes: Nodes, log: TrackedLog): Promise<void> {
  log.server.client = await nodes.at((await nodes.led(log.name)).leader);
  await fetch(log.server.client, { log: log.name, from: FROM.next, flags: LINEARIZABLE });
}

/** Without TRANSFER_LEADER, the node shows its state only if it wins an election. */
async function checkAt(t: Context, nodes: Nodes, node: NodeEndpoint, log: TrackedLog): Promise<void> {
  // The check is repeated, because a node may learn of settings and deletions a little late.
  await nodes.until(
    `seed ${t.run.seed}: a log that matches the model (${summarize(log.history)})`,
    async () => {
      const client = await nodes.at(node);
      log.server.client = client;
      if (log.exists) {
        if (t.has('transfer-leader'))
          await client.ok('TRANSFER_LEADER', { log: log.name, node: client.hello.node });
        await connectToLeader(nodes, log);
      }
      await checkLog(log);
      return true;
    },
  );
}

async function newLog(t: Context, nodes: Nodes, i: number): Promise<TrackedLog> {
  const client = await nodes.at(nodes.all[0]!);
  const log = new TrackedLog(new RestartedServer(t, client, true), t.name(), t.random.fork(`log ${i}`));
  await log.create(SETTINGS);
  await nodes.until('three voters of a new log', async () => {
    const { replicas } = await describe(client, log.name);
    return replicas.filter(({ role }) => role === VOTER).length === SETTINGS.replication;
  });
  await populate(log);
  return log;
}

async function untilCatalogHasLeader(nodes: Nodes): Promise<void> {
  await nodes.until('a leader of the catalog that is running', async () => {
    const clients = await Promise.all(nodes.up.map((node) => nodes.at(node)));
    const clusters = await Promise.all(clients.map((client) => client.ok('DESCRIBE_CLUSTER')));
    return clusters.every(({ catalog_leader }) => clients.some(({ hello }) => hello.node === catalog_leader));
  });
}

export const catchUpCase = clusterCase(
  'catch-up',
  'A node that missed appends, trims, state changes and deletions has them when it leads, also after another crash.',
  'CLUS-21 DUR-12 FENCE-8 IDEM-19 LOG-24 LOG-27 LOG-38',
  { needs: ['hook:kill', 'hook:start'], exclusive: true, kills: ['srv:snapshot-forgets-first-seq'] },
  async (t, nodes) => {
    const logs = await Promise.all(CHANGES.map((_, i) => newLog(t, nodes, i)));
    const victim = t.random.pick(nodes.all);
    await nodes.end(victim, hardestCrash(t));
    await untilCatalogHasLeader(nodes);
    for (const [i, log] of logs.entries()) {
      log.history.push(`NODE ${victim.node} DOWN`);
      await nodes.until('a leader that serves reads', () => connectToLeader(nodes, log).then(() => true));
      await CHANGES[i]!(log);
    }
    await nodes.start(victim);
    await Promise.all(logs.map((log) => checkAt(t, nodes, victim, log)));
    await nodes.end(victim, hardestCrash(t));
    await nodes.start(victim);
    await Promise.all(logs.map((log) => checkAt(t, nodes, victim, log)));
  },
);
