// §13: several nodes. Any of them serves any request, and no change among them loses, doubles or reorders what was acked.
import { check } from '../crash/checker.ts';
import { CrashRun, finalLog, SEGMENT_BYTES, writerKinds } from '../crash/workload.ts';
import type { Context } from '../engine/context.ts';
import type { NodeEndpoint } from '../engine/target.ts';
import { demandError } from '../net/client.ts';
import type { Answer, Client } from '../net/client.ts';
import { batchOf } from '../wire/batch.ts';
import { tlv, u64 } from '../wire/codec.ts';
import { OUTCOME_UNKNOWN } from '../wire/errors.ts';
import {
  describe, fetch, initProducer, listPositions, logUid, NONE, produce, put, requireInflight, values,
} from './help.ts';
import { owned, producerOf } from './idempotence.ts';
import { clusterCase, IN_A_CHANGE } from './nodes.ts';
import type { Led, Nodes } from './nodes.ts';
import { subscribe } from './streaming.ts';

const NO_FORWARD = 1;
const LINEARIZABLE = 1;
/** From here on a batch is stored as it was sent. */
const UNCHANGED_FROM = 40;
const BLACKOUT_SYNC_MS = 700;

/** Demands that a client reaches this node at the address that it was told. */
async function reached(t: Context, address: string, node: string): Promise<Client> {
  const cut = address.lastIndexOf(':');
  const endpoint = { host: address.slice(0, cut).replace(/^\[|\]$/g, ''), port: Number(address.slice(cut + 1)) };
  const client = await t.ready({ endpoint }).catch((error: Error) => t.fail(`the address of ${node}`, 'a server there', error.message));
  t.equal(client.hello.node, node, `the node at ${address}`);
  return client;
}

const after = (offset: bigint) => ({ ext: [tlv(1, u64(offset))], max_wait_ms: 10_000 });

/** PRODUCEs of one connection, one behind the other, and what became of each. */
class Pipeline {
  private readonly t: Context;
  private readonly client: Client;
  private readonly log: string;
  private readonly sent: { readonly id: number; readonly value: string }[] = [];
  private readonly answers: (Answer<'PRODUCE'> & { readonly value: string })[] = [];

  constructor(t: Context, client: Client, log: string) {
    this.t = t;
    this.client = client;
    this.log = log;
  }

  send(prefix: string, count: number, timeoutMs = 10_000): void {
    for (let i = 0; i < count; i++) {
      const value = `${prefix}.${i}`;
      this.sent.push({ id: this.client.request('PRODUCE', { ...put(this.log, batchOf(value)), timeout_ms: timeoutMs }), value });
    }
  }

  /** Takes all answers that are still to come, and demands that each is OK or one of a change. */
  async settle(): Promise<void> {
    for (const { id, value } of this.sent.splice(0)) {
      const answer = await this.client.answer('PRODUCE', id, this.t.ms(30_000));
      this.t.ok(answer.error === null || IN_A_CHANGE.includes(answer.status), `OK, or one of ${IN_A_CHANGE.join(', ')}`, answer.status);
      this.answers.push({ ...answer, value });
    }
  }

  /** Demands that the log fits the answers: acked once and in order, refused never, unknown once at most. */
  async judge(reader: Client): Promise<void> {
    const held = await values(reader, this.log);
    let last = -1n;
    for (const { error, fields, value, status } of this.answers) {
      const count = held.filter((other) => other === value).length;
      if (error === null) {
        this.t.equal([held[Number(fields.base_offset)], count], [value, 1], `the record at ${fields.base_offset}, and how often it is there`);
        this.t.ok(fields.base_offset > last, `${value} after what was sent before it on the same connection`, fields.base_offset);
        last = fields.base_offset;
      } else this.t.ok(count <= ((error.class & OUTCOME_UNKNOWN) === 0 ? 0 : 1), `${value}, answered ${status}, as often as that allows`, count);
    }
  }
}

/** Writes through a follower while `change` happens to the leader, and judges all of it. */
async function writtenDuring(t: Context, nodes: Nodes, change: (led: Led) => Promise<void>): Promise<void> {
  const led = await nodes.log();
  const client = await nodes.at(led.others[0]!);
  const pipeline = new Pipeline(t, client, led.log);
  pipeline.send('before', 50);
  const changing = change(led);
  for (let i = 0; i < 20; i++) {
    pipeline.send(`during ${i}`, 10);
    await t.pause(20);
  }
  await changing;
  await pipeline.settle();
  t.equal(client.conn.ended, null, 'the end of the connection to a node that nothing happened to');
  const now = await nodes.led(led.log);
  pipeline.send('after', 20);
  await pipeline.settle();
  await pipeline.judge(await nodes.at(now.leader));
}

/** The crash kit with clients at all nodes. */
async function history(t: Context, nodes: Nodes, trouble: (victim: NodeEndpoint, led: Led) => Promise<void>, rounds = t.run.crashRounds): Promise<void> {
  t.disruptive = true;
  const setup = await nodes.at(nodes.all[0]!);
  const run = new CrashRun(t, () => t.random.pick(nodes.up));
  for (const kind of writerKinds(t)) {
    run.start(kind, await t.log(setup, { replication: 3, segment_bytes: SEGMENT_BYTES }), kind);
    run.join(kind === 'conditional' ? 'plain' : kind, run.histories.at(-1)!, `${kind}-2`);
  }
  for (let round = 0; round < rounds; round++) {
    await t.pause(t.random.between(300, 900));
    const led = await nodes.led(t.random.pick(run.histories).log);
    await trouble(t.random.below(3) === 0 ? led.others[0]! : led.leader, led);
  }
  await nodes.mend();
  await run.finish();
  const breaches = [];
  for (const one of run.histories) breaches.push(...check(one, await finalLog(await nodes.at((await nodes.led(one.log)).leader), one.log)));
  t.equal(breaches.map(({ rule, text }) => `${rule}: ${text}`), [], 'breaches found in the history');
  const acked = run.histories.flatMap(({ appends }) => [...appends.values()]).filter(({ sendings }) => sendings.some(({ outcome }) => outcome === 'ok'));
  t.ok(acked.length > 10, 'more than ten batches that were acked', acked.length);
}

async function restarted(t: Context, nodes: Nodes, victim: NodeEndpoint, how: 'stop' | 'kill'): Promise<void> {
  await nodes.end(victim, how);
  await t.pause(t.random.between(0, 1_500));
  await nodes.start(victim);
}

/**
 * The followers sync slowly, and elect a leader before the old one is back. A record that they acked before their sync
 * is then lost, although the old leader has it.
 */
async function blackout(t: Context, nodes: Nodes, { log, leader, others }: Led): Promise<void> {
  if (t.target.hooks.has('slowsync')) {
    await Promise.all(others.map(({ node }) => t.hook('slowsync', { node, ms: BLACKOUT_SYNC_MS })));
    await t.pause(2 * BLACKOUT_SYNC_MS);
  }
  await Promise.all(nodes.all.map((node) => nodes.end(node, 'powerloss')));
  await t.repair();
  await Promise.all(others.map((node) => nodes.start(node)));
  await nodes.led(log);
  await nodes.start(leader);
}

async function held(t: Context, nodes: Nodes, victim: NodeEndpoint, how: 'pause' | 'partition'): Promise<void> {
  await nodes.hold(victim, how);
  await t.pause(t.random.between(500, 2_500));
  await nodes.free(victim, how === 'pause' ? 'resume' : 'heal');
}

const asking = [
  clusterCase('addresses', 'Every node lists the same nodes, each with an address at which a client reaches it.', 'CLUS-8 CLUS-1',
    { kills: ['answer:DESCRIBE_CLUSTER.nodes', 'answer:DESCRIBE_CLUSTER.cluster_id'] }, async (t, nodes) => {
      for (const endpoint of nodes.all) {
        const client = await nodes.at(endpoint);
        const cluster = await client.ok('DESCRIBE_CLUSTER');
        t.equal([cluster.cluster_id, cluster.nodes.length], [client.hello.cluster_id, nodes.all.length], 'cluster_id and number of nodes');
        for (const { node, address } of cluster.nodes) await reached(t, address, node);
      }
    }),

  clusterCase('produce-anywhere', 'A PRODUCE through any node is carried out by the leader, and stored as it was sent.', 'CLUS-15 CLUS-23 CLUS-20',
    { kills: ['answer:PRODUCE.base_offset', 'swallow:PRODUCE', 'answer-one:PRODUCE.copies'] }, async (t, nodes) => {
      const { log } = await nodes.log();
      const sent: Buffer[] = [];
      for (let i = 0; i < 9; i++) {
        const batch = batchOf(`value ${i}`, 'another');
        const ack = await (await nodes.at(nodes.all[i % 3]!)).ok('PRODUCE', put(log, batch));
        t.equal([ack.base_offset, ack.flags], [BigInt(2 * i), 0], 'offset and flags of the ack');
        t.ok(ack.copies >= 2 && ack.copies <= 3, 'copies on a majority', ack.copies);
        sent.push(batch.subarray(UNCHANGED_FROM));
      }
      for (const node of nodes.all) {
        const { fields } = await fetch(await nodes.at(node), { log, ...after(18n) });
        t.equal(fields.committed_end, 18n, 'committed_end at a node that was asked for what was acked');
        for (const batch of sent) t.ok(fields.batches.includes(batch), 'the bytes of a batch from 40 on as they were sent', 'others');
      }
    }),

  clusterCase('others-anywhere', 'Producers, fences, positions, trims and linearizable reads are the same through any node.', 'CLUS-15 CLUS-33 READ-28',
    { needs: ['feature:idempotence', 'feature:conditional'], kills: ['answer:INIT_PRODUCER.epoch', 'answer:GET_POSITION.offset', 'list:drop-last', 'request-fence-none'] }, async (t, nodes) => {
      const { log } = await nodes.log();
      const clients = await Promise.all(nodes.all.map((node) => nodes.at(node)));
      for (const [i, client] of clients.entries()) {
        const next = clients[(i + 1) % 3]!, last = clients[(i + 2) % 3]!;
        const token = BigInt(i + 1), offset = BigInt(i);
        t.equal((await initProducer(client, log)).epoch, i, 'the epoch of a producer that each node is asked for');
        await client.ok('FENCE', { log, token });
        await next.refused('PRODUCE', put(log, batchOf('x')), 'FENCED', { fence: token });
        t.equal((await next.ok('PRODUCE', put(log, batchOf(`v${i}`), { fence: token }))).base_offset, offset, 'the offset of the ack');
        const read = await fetch(last, { log, value: offset, flags: LINEARIZABLE });
        t.equal([read.fields.committed_end, read.batches.length], [offset + 1n, 1], 'committed_end and batches of a linearizable read');
        await client.ok('PUT_POSITION', { log, name: `p${i}`, offset, expected: NONE });
        t.equal((await next.ok('GET_POSITION', { log, name: `p${i}` })).offset, offset, 'a position at another node');
        t.equal((await listPositions(last, log)).positions.length, i + 1, 'the number of positions at the third');
        t.equal((await last.ok('TRIM', { log, offset })).log_start, offset, 'the log_start after a TRIM');
      }
    }),

  clusterCase('no-forward', 'PRODUCE with NO_FORWARD at a follower gets NOT_LEADER with the leader, and there it is taken.', 'CLUS-16 CLUS-8',
    { kills: ['accept:NOT_LEADER', 'tlv:leader', 'no-tlv:leader'] }, (t, nodes) => nodes.withStableLeader(async ({ log, leader, others }) => {
      const { hello } = await nodes.at(leader);
      for (const [i, other] of others.entries()) {
        const { tlvs } = await (await nodes.at(other)).refused('PRODUCE', put(log, batchOf('x'), { flags: NO_FORWARD }), 'NOT_LEADER');
        t.equal(tlvs.leader?.node, hello.node, 'the node in the TLV leader');
        const there = await reached(t, tlvs.leader!.address, hello.node);
        t.equal((await there.ok('PRODUCE', put(log, batchOf('x'), { flags: NO_FORWARD }))).base_offset, BigInt(i), 'the offset of the ack of the leader');
      }
    })),

  clusterCase('read-at-the-end', 'A follower that is asked for the newest offset waits for it, and says OFFSET_OUT_OF_RANGE only when the leader would.', 'CLUS-17',
    { kills: ['accept:OFFSET_OUT_OF_RANGE', 'status:OFFSET_OUT_OF_RANGE'] }, async (t, nodes) => {
      const { log, leader, others } = await nodes.log();
      const writer = await nodes.at(leader);
      const readers = await Promise.all(others.map((node) => nodes.at(node)));
      for (let value = 0n; value < 50n; value++) {
        const request = { log, value, max_bytes: 1_000, max_wait_ms: 10_000 };
        const ids = readers.map((reader) => reader.request('FETCH', request));
        await produce(writer, log, `v${value}`);
        for (const [i, reader] of readers.entries()) {
          const response = await reader.answer('FETCH', ids[i]!);
          // §13.4: a read that waits at a lagging replica can get NOT_LEADER, and is forwarded when it is sent again.
          if (response.error !== null) demandError(response, 'FETCH', 'NOT_LEADER');
          const { start_offset } = response.error === null ? response.fields : await reader.ok('FETCH', request);
          t.equal(start_offset, value, 'the start of a read at the end');
        }
      }
      for (const reader of readers) await reader.refused('FETCH', { log, value: 51n, max_bytes: 1_000 }, 'OFFSET_OUT_OF_RANGE', { range: { log_start: 0n, committed_end: 50n } });
    }),

  clusterCase('names-are-confirmed', 'What one node made or deleted, the others know at once: none says LOG_NOT_FOUND, LOG_EXISTS or LOG_CHANGED out of what is past.', 'CLUS-19',
    { kills: ['accept:LOG_EXISTS', 'tlv:log_uid', 'swallow:DELETE_LOG'] }, async (t, nodes) => {
      const [first, second, third] = (await Promise.all(nodes.all.map((node) => nodes.at(node)))) as [Client, Client, Client];
      const log = t.name();
      t.logs.push(log);
      for (let i = 0; i < 5; i++) {
        const { log_uid: uid } = await first.ok('CREATE_LOG', { log, durability: 1 });
        await third.refused('CREATE_LOG', { log, durability: 1 }, 'LOG_EXISTS', { log_uid: uid });
        await nodes.put(nodes.all[1]!, log, 'x');
        await third.ok('DELETE_LOG', { log });
        for (const client of [first, second]) await client.refused('PRODUCE', put(log, batchOf('x')), 'LOG_NOT_FOUND');
        const { log_uid: next } = await second.ok('CREATE_LOG', { log, durability: 1 });
        for (const client of [first, third]) await client.refused('PRODUCE', put(log, batchOf('x'), { ext: [logUid(uid)] }), 'LOG_CHANGED', { log_uid: next });
        await first.ok('DELETE_LOG', { log });
      }
    }),

  clusterCase('transfer', 'TRANSFER_LEADER through any node is answered when the named node leads, with it and its term.', 'CLUS-11',
    { needs: ['feature:transfer-leader'], kills: ['answer:TRANSFER_LEADER.leader', 'answer:TRANSFER_LEADER.term'] }, async (t, nodes) => {
      const { log } = await nodes.log();
      for (let i = 0; i < 6; i++) {
        const to = await nodes.at(nodes.all[i % 3]!);
        const answer = await (await nodes.at(nodes.all[(i + Math.floor(i / 3)) % 3]!)).ok('TRANSFER_LEADER', { log, node: to.hello.node });
        const ack = await to.ok('PRODUCE', put(log, batchOf('x'), { flags: NO_FORWARD }));
        t.equal([answer.leader, answer.term, ack.base_offset], [to.hello.node, ack.term, BigInt(i)], 'leader and term of the answer, and an offset of the new leader');
      }
    }),

  clusterCase('remove-alive', 'REMOVE_NODE of a node that is alive gets INVALID_ARGUMENT that names node.', 'CLUS-13',
    { needs: ['feature:remove-node'], kills: ['accept:INVALID_ARGUMENT', 'tlv:field'] }, async (_t, nodes) => {
      const names = (await Promise.all(nodes.all.map((node) => nodes.at(node)))).map(({ hello }) => hello.node);
      for (const [i, node] of nodes.all.entries()) await (await nodes.at(node)).refused('REMOVE_NODE', { node: names[(i + 1) % 3]! }, 'INVALID_ARGUMENT', { field: 'node' });
    }),
];

const changing = [
  clusterCase('order-over-transfers', 'PRODUCEs of one connection keep their order while the lead goes from node to node.', 'CLUS-30 CLUS-26 CLUS-22',
    { needs: ['feature:transfer-leader'], slow: true, kills: ['status-after-effect'] }, (t, nodes) => writtenDuring(t, nodes, async ({ log, others }) => {
      // On a writer's connection, the request would wait behind all PRODUCEs beyond max_inflight.
      const admin = await t.ready({ endpoint: others[0]!, label: 'admin' });
      for (let i = 0; i < 6; i++) await admin.call('TRANSFER_LEADER', { log, node: '' });
    })),

  clusterCase('leader-stops', 'When the leader is stopped, a client at another node hears neither SHUTTING_DOWN nor anything untrue.', 'CLUS-28 CLUS-30',
    { needs: ['hook:stop', 'hook:start'], exclusive: true, kills: ['status-after-effect'] }, (t, nodes) => writtenDuring(t, nodes, ({ leader }) => nodes.end(leader, 'stop'))),

  clusterCase('leader-killed', 'When the leader is killed, what was lost with it is LEADERSHIP_LOST, and nothing is sent twice.', 'CLUS-29 CLUS-31 CLUS-28 CLUS-30',
    { needs: ['hook:kill', 'hook:start'], exclusive: true, kills: ['status-after-effect'] }, (t, nodes) => writtenDuring(t, nodes, ({ leader }) => nodes.end(leader, 'kill'))),

  clusterCase('stale-requests', 'What a leader finds in its sockets after it stood still, and is out of time or of another term, it does not carry out.', 'CLUS-25 CLUS-26 CLUS-27 CLUS-22',
    { needs: ['hook:pause', 'hook:resume'], exclusive: true, kills: ['status-after-effect'] }, async (t, nodes) => {
      const { log, leader, others } = await nodes.log();
      const pipelines = await Promise.all(others.map(async (node) => new Pipeline(t, await nodes.at(node), log)));
      for (const [i, pipeline] of pipelines.entries()) pipeline.send(`seen ${i}`, 3);
      for (const pipeline of pipelines) await pipeline.settle();
      await nodes.hold(leader, 'pause');
      for (const [i, pipeline] of pipelines.entries()) pipeline.send(`late ${i}`, 20, 300);
      for (const pipeline of pipelines) await pipeline.settle();
      await nodes.led(log);
      for (const [i, pipeline] of pipelines.entries()) pipeline.send(`meanwhile ${i}`, 5);
      await nodes.free(leader, 'resume');
      for (const pipeline of pipelines) await pipeline.settle();
      const now = await nodes.led(log);
      await produce(await nodes.at(now.leader), log, 'last');
      for (const pipeline of pipelines) await pipeline.judge(await nodes.at(now.leader));
    }),

  clusterCase('cut-off-reader', 'A node that is cut off lets no reader wait at the end of a log.', 'CLUS-34 CLUS-35',
    { needs: ['hook:partition', 'hook:heal', 'feature:streaming'], exclusive: true, kills: ['status:NO_LEADER'] },
    async (t, nodes) => {
      const { log, others: [follower] } = await nodes.log();
      const client = await nodes.at(follower!);
      const atEnd = { log, from: 0, value: 0n };
      const { id } = await subscribe(client, { ...atEnd, credit_bytes: 10_000 });
      const waiting = client.request('FETCH', { ...atEnd, max_bytes: 1_000, max_wait_ms: 60_000 });
      await nodes.hold(follower!, 'partition');
      await client.refusedAnswer('FETCH', waiting, 'NO_LEADER', {}, t.ms(20_000));
      const end = await client.deliver(id);
      t.equal([end.status, end.more], ['NO_LEADER', false], 'the end of the subscription');
      await client.refused('SUBSCRIBE', { ...atEnd, credit_bytes: 10_000 }, 'NO_LEADER');
      await client.refused('FETCH', { ...atEnd, max_bytes: 1_000, max_wait_ms: 0 }, 'NO_LEADER');
      await nodes.free(follower!, 'heal');
    }),

  clusterCase('cut-off-leader', 'A leader that is cut off acks nothing, refuses nothing by what it remembers, and reads nothing as of now; in the end it says that the lead was lost.', 'CLUS-18 READ-28 IDEM-23 CLUS-20',
    { needs: ['hook:partition', 'hook:heal'], exclusive: true, kills: ['status:LEADERSHIP_LOST', 'srv:lease-answered-as-read'] }, async (t, nodes) => {
      const { log, leader } = await nodes.log();
      const client = await nodes.at(leader);
      requireInflight(t, client, 4);
      await produce(client, log, 'first');
      const batch = t.has('idempotence') ? owned(await producerOf(client, log), 0n) : batchOf('twice');
      await nodes.hold(leader, 'partition');
      // Of what a client behind the cut may still hear nothing is true any more: there the log goes on.
      const mismatch = client.request('PRODUCE', { ...put(log, batchOf('second'), t.has('conditional') ? { expected_offset: 2n } : {}), timeout_ms: 10_000 });
      const read = client.request('FETCH', { log, from: 2, flags: LINEARIZABLE, max_bytes: 1_000 });
      const twice = [0, 1].map(() => client.request('PRODUCE', put(log, batch)));
      const now = await nodes.led(log);
      const other = await nodes.at(now.leader);
      await produce(other, log, 'there');
      for (const id of [mismatch, read]) {
        const { status } = await client.answer(id === read ? 'FETCH' : 'PRODUCE', id, t.ms(30_000));
        t.ok(IN_A_CHANGE.includes(status), `one of ${IN_A_CHANGE.join(', ')}`, status);
      }
      for (const id of twice) await client.refusedAnswer('PRODUCE', id, 'LEADERSHIP_LOST', {}, t.ms(30_000));
      await nodes.free(leader, 'heal');
      t.equal(await values(other, log), ['first', 'there'], 'the records after all');
    }),

  clusterCase('copies-that-are', 'An ack counts only copies that are there; without a majority there is none.', 'CLUS-20',
    { needs: ['hook:kill', 'hook:start'], exclusive: true, kills: ['answer-one:PRODUCE.copies'] }, async (t, nodes) => {
      const { log, leader, others } = await nodes.log();
      const client = await nodes.at(leader);
      await nodes.end(others[0]!, 'kill');
      for (let i = 0; i < 5; i++) t.equal((await produce(client, log, `v${i}`)).copies, 2, 'the copies with one node down');
      await nodes.end(others[1]!, 'kill');
      const answer = await client.call('PRODUCE', { ...put(log, batchOf('alone')), timeout_ms: 1_000 });
      t.ok(IN_A_CHANGE.includes(answer.status), `one of ${IN_A_CHANGE.join(', ')}`, answer.status);
    }),

  clusterCase('minority-lost', 'Every acked record is there after one node after the other has lost its power.', 'CLUS-21',
    { needs: ['hook:kill', 'hook:start'], exclusive: true, kills: ['batch:drop-last'] }, async (t, nodes) => {
      const how = t.target.hooks.has('powerloss') ? 'powerloss' : 'kill';
      let led = await nodes.log();
      const acked: string[] = [];
      const unknown = new Set<string>();
      const checkRecords = async (leader: NodeEndpoint, when: string): Promise<void> => {
        const held = await values(await nodes.at(leader), led.log);
        t.equal(held.filter((value) => !unknown.has(value)), acked, `the acked records ${when}`);
        t.equal(held.filter((value, i) => held.indexOf(value) !== i), [], `the records that are stored more than once ${when}`);
      };
      for (let round = 0; round < 4; round++) {
        for (let i = 0; acked.length < 20 * (round + 1); i++) {
          t.ok(i < 40, 'an ack for at least half of the appends while all nodes run', `${unknown.size} unknown outcomes`);
          const value = `${round}.${i}`;
          if (await nodes.put(t.random.pick(nodes.up), led.log, value)) acked.push(value);
          else unknown.add(value);
        }
        const { leader } = await nodes.led(led.log);
        await nodes.end(leader, how);
        led = await nodes.led(led.log);
        // A plain read may be answered before the new leader knows what is committed.
        await fetch(await nodes.at(led.leader), { log: led.log, value: 0n, flags: LINEARIZABLE });
        await checkRecords(led.leader, 'at the next leader');
        await nodes.start(leader);
      }
      await checkRecords((await nodes.led(led.log)).leader, 'after all');
    }),

  clusterCase('remove-node', 'A dead node that was removed is no voter of any log when REMOVE_NODE is answered; wiped, it may join again.', 'CLUS-14',
    { needs: ['feature:remove-node', 'hook:kill', 'hook:wipe', 'hook:start'], exclusive: true, kills: ['swallow:REMOVE_NODE'] }, async (t, nodes) => {
      const { log, others } = await nodes.log();
      const [gone, asked] = others as [NodeEndpoint, NodeEndpoint];
      const { node } = (await nodes.at(gone)).hello;
      await nodes.end(gone, 'kill');
      const client = await nodes.at(asked);
      const id = client.request('REMOVE_NODE', { node, flags: 1 });
      await client.okAnswer('REMOVE_NODE', id, t.ms(30_000));
      // Lists of replicas may be a little behind.
      await nodes.until(`no voter on ${node}`, async () => (await describe(client, log)).replicas.every((replica) => replica.node !== node || replica.role !== 1));
      await t.hook('wipe', { node: gone.node });
      await nodes.start(gone);
    }),

  clusterCase('history-kill', 'Crash kit on a cluster, kill -9 under load: acked once at its offset, refused absent, order and reads right.', 'CLUS-21 CLUS-22 CLUS-31 CLUS-27',
    { needs: ['hook:kill', 'hook:start'], exclusive: true, kills: ['status-after-effect'] }, (t, nodes) => history(t, nodes, (victim) => restarted(t, nodes, victim, 'kill'))),
  clusterCase('history-stop', 'Crash kit on a cluster, clean restarts under load.', 'CLUS-21 CLUS-28',
    { needs: ['hook:stop', 'hook:start'], exclusive: true, kills: ['status-after-effect'] }, (t, nodes) => history(t, nodes, (victim) => restarted(t, nodes, victim, 'stop'))),
  clusterCase('history-pause', 'Crash kit on a cluster, nodes that stand still and go on, under load.', 'CLUS-18 CLUS-25 CLUS-26 CLUS-27',
    { needs: ['hook:pause', 'hook:resume'], exclusive: true, kills: ['status-after-effect'] }, (t, nodes) => history(t, nodes, (victim) => held(t, nodes, victim, 'pause'))),
  clusterCase('history-partition', 'Crash kit on a cluster, nodes that are cut off from the others, under load.', 'CLUS-18 CLUS-21 CLUS-26 CLUS-27',
    { needs: ['hook:partition', 'hook:heal'], exclusive: true, kills: ['status-after-effect'] }, (t, nodes) => history(t, nodes, (victim) => held(t, nodes, victim, 'partition'))),
  clusterCase('history-blackout', 'Acked records survive when all nodes lose power at once, under load.', 'CLUS-20 DUR-3',
    { needs: ['hook:powerloss', 'hook:start'], exclusive: true, kills: ['srv:follower-acks-unsynced'] },
    (t, nodes) => history(t, nodes, (_victim, led) => blackout(t, nodes, led), Math.ceil(t.run.crashRounds / 3))),
];

export const clusterCases = [...asking, ...changing];
