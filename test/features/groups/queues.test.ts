// The group of an SQS queue on a simulated disk and clock: who may read dead messages, upgrades, and limits.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { createGroup } from '../../../src/http/groups/calls.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { IN_FLIGHT_PER_GROUP_MAX, Outcome, Settle } from '../../../src/wire/groups/groups.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { MoveAction, MoveStatus } from '../../../src/wire/groups/move-tasks.ts';
import * as ops from '../../../src/wire/operations/groups.ts';
import { FETCH_KEY } from '../../../src/wire/operations/keys.ts';
import { MOVE_TASKS } from '../../../src/wire/operations/move-tasks.ts';
import { From } from '../../../src/wire/ops.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { ADMIN, Edge, Endpoint, forwardTo, numbered } from '../forwards/edge.ts';
import { writeGroupsAtVersion } from './old-tables.ts';

const test = suite('groups: SQS queues');

const GUEST = { name: 'guest', mechanism: 'token', admin: false };
/** The guest may use every log except `payroll`. */
const policy = { version: 0, allows: ({ name }, _action, log) => name !== 'guest' || log !== 'payroll' };

class Queue {
  readonly edge: Edge;
  readonly log: string;

  constructor(edge: Edge, log: string) {
    this.edge = edge;
    this.log = log;
  }

  static async create(edge: Edge, log: string, settings = {}): Promise<Queue> {
    const { logs } = edge;
    await edge.run(logs.create(log, DEFAULT_SETTINGS));
    await edge.run(logs.alter({ log }, { dropRead: true }));
    const defaults = { leaseMs: 600_000, maxAttempts: 100, delayMs: 0, maxDelayMs: 0, isolation: false };
    await edge.run(createGroup(logs, { log }, 'sqs', { ...defaults, ...settings }));
    return new Queue(edge, log);
  }

  send(operation, fields = {}, identity = ADMIN) {
    return this.edge.world.service
      .open(identity)
      .invoke(operation, { log: this.log, group: 'sqs', ...fields });
  }

  call(operation, fields = {}) {
    return this.edge.run(this.send(operation, fields));
  }

  async receive(maxRecords = 1, fields = {}) {
    return (await this.call(ops.CLAIM, { ...RECEIVE, maxRecords, ...fields })).records;
  }

  async settle(records, action: Settle = Settle.DONE, fields = {}) {
    const settlements = records.map(({ token }) => ({ token, action, delayMs: NONE, error: '' }));
    return (await this.call(ops.SETTLE, { settlements, ...fields })).outcomes;
  }

  async moveTask(action) {
    return (await this.call(MOVE_TASKS, { action, id: '', destination: '', rate: 0 })).tasks[0];
  }
}

const RECEIVE = { maxRecords: 1, maxBytes: 0, waitMs: 0, leaseMs: 0, isReceive: true };

/** `die` moves messages of `payroll` to its dead-letter queue `dead`. */
async function start(forwards = []) {
  let dead: Queue;
  let payroll: Queue;
  const edge = await Edge.start(forwards, { policy }, async (starting) => {
    dead = await Queue.create(starting, 'dead');
    payroll = await Queue.create(starting, 'payroll', { deadLog: 'dead', sharesDeadLog: true });
  });
  const die = async (values = ['secret']) => {
    await edge.produceBatch(buildBatch(values.map((value) => ({ key: 'k', value }))), 'payroll');
    await payroll.settle(await payroll.receive(values.length), Settle.DEAD);
  };
  const guest = edge.world.service.open(GUEST);
  const read = (log: string, waitMs = 0) =>
    guest.read({ log }, { from: From.EARLIEST }, { maxBytes: 4_096, waitMs });
  /** Deletes all messages of the dead-letter queue, and waits until the guest may read it again. */
  const emptyDead = async () => {
    await dead.settle(await dead.receive(10));
    await edge.advance(10_000);
    await edge.run(read('dead'));
  };
  return { edge, dead, payroll, die, guest, read, emptyDead };
}

const codeOf = (request: Promise<unknown>) =>
  request.then(
    () => 'OK',
    ({ code }) => code,
  );

test('no read that is already waiting gets a dead message of a forbidden source', async () => {
  const { edge, dead, die, read } = await start();
  await edge.run(edge.logs.alter({ log: 'dead' }, { keyIndex: true, compressions: 1 }));
  const subscriber = await edge.world.connect(GUEST);
  const subscription = subscriber.sendSubscribe('dead');
  const byKey = { key: Buffer.from('k'), flags: 0, from: 0, maxRecords: 0, maxBytes: 0, after: 1 };
  const waiting = [
    codeOf(read('dead', 30_000)),
    codeOf(dead.send(ops.CLAIM, { ...RECEIVE, waitMs: 30_000 }, GUEST)),
    codeOf(dead.send(FETCH_KEY, byKey, GUEST)),
  ];
  await edge.settle();
  await die();
  assert.equal(await edge.run(Promise.all(waiting)), Array(3).fill('FORBIDDEN'));
  const { bytes, end } = subscriber.delivered(subscription);
  assert.equal([bytes.length, end.code], [0, 'FORBIDDEN']);
  assert.is((await dead.receive())[0].attempt, 1, 'the refused claim has used no attempt');
});

test("a native group of a dead-letter queue passes the queue's sources on to its own dead letters", async () => {
  const { edge, dead, die, read, emptyDead } = await start();
  const audit = { group: 'audit' };
  await edge.run(createGroup(edge.logs, { log: 'dead' }, 'audit', {}));
  await die();
  await dead.settle(await dead.receive(1, audit), Settle.DEAD, audit);
  await emptyDead();
  assert.is(await edge.run(codeOf(read('dead.audit.dead'))), 'FORBIDDEN');
  await dead.call(ops.RETRY_DEAD, { ...audit, maxRecords: 0 });
  assert.is(await edge.run(codeOf(dead.send(ops.CLAIM, { ...RECEIVE, ...audit }, GUEST))), 'FORBIDDEN');
});

test('a forward of a dead-letter queue shows neither its dead letters nor quotes of them', async () => {
  const endpoint = new Endpoint();
  const forward = forwardTo(endpoint, { log: 'dead', deadLetterLog: 'dead.out' });
  const { edge, die, read, emptyDead } = await start([forward]);
  endpoint.answer = ([value]) => ({ status: 500, text: `cannot handle ${value}` });
  await die();
  const { state, lastError } = await edge.run(edge.forwards.status(GUEST, 'out'));
  assert.equal([state, lastError.includes('secret')], ['retrying', false]);
  await edge.run(edge.forwards.skip(ADMIN, 'out', { discard: false }));
  await emptyDead();
  const reads = [read('dead.out'), edge.forwards.deadLetters(GUEST, 'out')];
  assert.equal(await edge.run(Promise.all(reads.map(codeOf))), ['FORBIDDEN', 'FORBIDDEN']);
  assert.is((await edge.run(edge.forwards.deadLetters(ADMIN, 'out'))).letters[0].preview, 'secret');
});

test('a move task finishes although newer messages of the queue have been received repeatedly', async () => {
  const { edge, dead, die } = await start();
  await die(numbered(0, 12));
  const held = await dead.receive(12);
  await dead.moveTask(MoveAction.START);
  await die(['newer']);
  for (let count = 0; count < 3; count++) await dead.settle(await dead.receive(), Settle.AGAIN);
  await dead.settle(held, Settle.AGAIN);
  await edge.advance(5_000);
  const { status, moved } = await dead.moveTask(MoveAction.LIST);
  assert.equal([status, moved], [MoveStatus.COMPLETED, 12]);
});

test('the first request to a queue that release 0.4 wrote follows the new rules', async () => {
  const edge = await Edge.start([]);
  const resumeUpgrades = writeGroupsAtVersion(3);
  let queue: Queue;
  let superseded: unknown[];
  try {
    queue = await Queue.create(edge, 'orders');
    await edge.produce(['m']);
    superseded = await queue.receive();
    await queue.settle(superseded, Settle.AGAIN);
    await queue.receive();
    assert.is((await queue.settle(superseded).catch((error) => error)).retriable, true);
  } finally {
    resumeUpgrades();
  }
  assert.equal(await queue.settle(superseded), [Outcome.OK]);
});

test('a queue reports its limit of messages in flight, also after a restart', async () => {
  const { edge, payroll } = await start();
  const values = numbered(0, 10_000);
  for (let sent = 0; sent <= IN_FLIGHT_PER_GROUP_MAX; sent += values.length)
    await edge.produce(values, 'payroll');
  let last = [];
  for (let held = 0; held < IN_FLIGHT_PER_GROUP_MAX; held += last.length) {
    last = await payroll.receive(1_000);
    assert.ok(last.length > 0, `only ${held} messages are in flight`);
  }
  await edge.crash();
  const { records, isAtLimit } = await payroll.call(ops.CLAIM, RECEIVE);
  assert.equal([records, isAtLimit], [[], true]);
  await payroll.settle(last.slice(0, 2));
  assert.is((await payroll.receive(10)).length, 2);
});

/** Collects the audit lines of the guest. */
function auditOf({ world }: Edge): string[] {
  const lines = [];
  world.service.parts.judged = ({ name }, _op, log, isAllowed) => {
    if (name === GUEST.name) lines.push(`${isAllowed ? 'allowed' : 'refused'} ${log}`);
  };
  return lines;
}

test('a move task that lacks a permission on its destination or a source is audited as refused', async () => {
  const { edge, dead, die } = await start();
  const lines = auditOf(edge);
  const move = (destination: string) =>
    edge.run(
      codeOf(dead.send(MOVE_TASKS, { action: MoveAction.START, id: '', destination, rate: 0 }, GUEST)),
    );
  assert.equal([await move('payroll'), lines.splice(0)], ['FORBIDDEN', ['refused payroll']]);
  await die();
  assert.equal([await move(''), lines.at(-1)], ['FORBIDDEN', 'refused payroll']);
});

test('a waiting receive that loses its permission is audited as refused', async () => {
  const { edge, dead, die } = await start();
  const lines = auditOf(edge);
  const waiting = codeOf(dead.send(ops.CLAIM, { ...RECEIVE, waitMs: 60_000 }, GUEST));
  await die();
  assert.equal([await edge.run(waiting), lines], ['FORBIDDEN', ['refused dead']]);
});

async function hide(queue: Queue, records, leaseMs = 30_000) {
  return (await queue.call(ops.EXTEND, { tokens: records.map(({ token }) => token), leaseMs })).outcomes;
}

test('a late change of visibility hides the message without counting a receive', async () => {
  const { edge, payroll } = await start();
  await edge.produceBatch(buildBatch([{ value: 'a' }]), 'payroll');
  const first = await payroll.receive(1, { leaseMs: 1_000 });
  await edge.advance(3_000);
  assert.equal([await hide(payroll, first, 0), await hide(payroll, first)], [[Outcome.OK], [Outcome.OK]]);
  await edge.advance(28_000);
  assert.equal(await payroll.receive(), []);
  await edge.advance(4_000);
  assert.is((await payroll.receive())[0].attempt, 2);
});

test('a late change of visibility never lets two receives hold one FIFO group', async () => {
  const { edge } = await start();
  const queue = await Queue.create(edge, 'fifo', { byKey: true });
  await edge.produceBatch(buildBatch(['a', 'b'].map((value) => ({ key: 'k', value }))), 'fifo');
  const both = await queue.receive(2, { leaseMs: 1_000 });
  await edge.advance(3_000);
  assert.equal(await hide(queue, both, 1_000), [Outcome.OK, Outcome.OK]);
  await edge.advance(3_000);
  await queue.receive(1);
  assert.equal(await hide(queue, both), [Outcome.TAKEN_OVER, Outcome.EXPIRED]);
});

test.run();
