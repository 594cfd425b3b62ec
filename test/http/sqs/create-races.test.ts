// CreateQueue while other clients use the same name, on a simulated node.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { Call } from '../../../src/http/call.ts';
import { createQueue } from '../../../src/http/sqs/create.ts';
import { Input } from '../../../src/http/sqs/input.ts';
import { createOwnLog } from '../../../src/http/sqs/ownership.ts';
import type { Policy } from '../../../src/serve/permissions/policy.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import { NO_NOTE, Outcome } from '../../../src/wire/streams/stream.ts';
import { SimulatedNode } from '../../kafka/support/node.ts';
import { records } from '../../replica/support.ts';
import { ARN } from './support.ts';

const test = suite('http/sqs/create-races');
const log = 'jobs';

/** Only `other` may manage the queue `dead`, and `manager` may not produce. */
const policy: Policy = {
  version: 0,
  allows: ({ name }, action, target) =>
    name === 'other' ||
    ((target !== 'dead' || action === 'describe') && (name !== 'manager' || action !== 'produce')),
};

/** The policy refuses these attributes only when the group is created, so the log exists by then. */
const REFUSED = { RedrivePolicy: JSON.stringify({ deadLetterTargetArn: `${ARN}dead` }) };

async function start(): Promise<SimulatedNode> {
  const node = await SimulatedNode.start({ policy });
  assert.is(await node.finish(create(node, node.logs, {}, 'dead')), 'created');
  return node;
}

function open({ world }: SimulatedNode, name: string): Logs {
  return world.service.open({ name, mechanism: 'local', admin: false });
}

/** Resolves with `created`, or with the type or code of the error. */
function create({ world }: SimulatedNode, logs: Logs, Attributes: object, QueueName = log): Promise<string> {
  const call = { logs, ports: { service: world.service }, request: { socket: {}, headers: {} } };
  return createQueue(call as unknown as Call, new Input('The request', { QueueName, Attributes })).then(
    () => 'created',
    (error) => error.type ?? error.code,
  );
}

/** Resolves with whether the record was acknowledged. */
function produce({ logs }: SimulatedNode): Promise<boolean> {
  return logs.append({ log }, { batch: records('m'), note: NO_NOTE, expectedOffset: 0 }).then(
    ({ outcome }) => outcome === Outcome.APPENDED,
    () => false,
  );
}

for (const [title, first, retainMs] of [
  ['its retention', { MessageRetentionPeriod: '3600' }, 3_600_000],
  ['no retention', {}, 0],
] as const) {
  test(`the first of two concurrent creations gives the queue ${title}`, async () => {
    const node = await start();
    const creations = [first, { MessageRetentionPeriod: '60' }].map((attributes) =>
      create(node, open(node, 'owner'), attributes),
    );
    const outcomes = await node.finish(Promise.all(creations));
    assert.is((await node.finish(node.logs.describe({ log }))).retainMs, retainMs);
    assert.equal(outcomes, ['created', 'QueueNameExists']);
  });
}

test('a creation succeeds beside a refused one', async () => {
  const node = await start();
  const creations = [REFUSED, {}].map((attributes) => create(node, open(node, 'owner'), attributes));
  assert.equal(await node.finish(Promise.all(creations)), ['FORBIDDEN', 'created']);
  assert.ok(await node.finish(produce(node)));
});

for (const name of ['owner', 'manager']) {
  test(`a refused creation by the ${name} neither closes nor deletes the log`, async () => {
    const node = await start();
    assert.is(await node.finish(create(node, open(node, name), REFUSED)), 'FORBIDDEN');
    assert.ok(await node.finish(produce(node)));
  });
}

test('a queue does not inherit the retention of a refused creation', async () => {
  const node = await start();
  const logs = open(node, 'manager');
  assert.is(await node.finish(create(node, logs, { ...REFUSED, MessageRetentionPeriod: '60' })), 'FORBIDDEN');
  assert.is(await node.finish(create(node, logs, {})), 'created');
  assert.is((await node.finish(logs.describe({ log }))).retainMs, 0);
});

test('a creation completes the log that a crashed or concurrent one left, unless it has got a retention', async () => {
  const node = await start();
  for (const [name, retainMs] of [
    ['left', 0],
    ['kept', 60_000],
  ] as const) {
    await node.finish(createOwnLog(node.logs, name));
    await node.finish(node.logs.alter({ log: name }, { retainMs }));
    assert.is(await node.finish(create(node, node.logs, {}, name)), 'created');
    assert.is((await node.finish(node.logs.state({ log: name }))).rules.dropRead, retainMs === 0);
  }
});

test.run();
