// Who learns what of a forward, and what is audited.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { reportResponse } from '../../../src/features/forwards/messages.ts';
import { SERVER_IDENTITY } from '../../../src/serve/permissions/policy.ts';
import { Reader, Writer } from '../../../src/wire/bytes.ts';
import { answer, bytes } from '../../../src/wire/layout.ts';
import { opName } from '../../../src/wire/ops.ts';
import { Edge, Endpoint, forwardTo } from './edge.ts';

const test = suite('permissions of forwards');

const [reader, producer, manager, stranger] = ['reader', 'producer', 'manager', 'stranger'].map((name) => ({
  name,
  mechanism: 'token',
  admin: false,
}));

/** A forward that is stuck at a record which its endpoint quotes. */
async function start() {
  const grants = { reader: 'read', producer: 'produce', manager: 'manage' };
  const allows = ({ name }, action) => name in grants && [grants[name], 'describe'].includes(action);
  const endpoint = new Endpoint();
  endpoint.answer = ([value]) => ({ status: 500, text: `cannot handle ${value}` });
  const edge = await Edge.start([forwardTo(endpoint)], { policy: { version: 0, allows } });
  const refusals = [];
  edge.world.service.parts.judged = ({ name }, op, log, isAllowed) => {
    if (!isAllowed) refusals.push(`${name} ${opName(op)} ${log}`);
  };
  await edge.produce(['SECRET', 'SECRET']);
  return { edge, forwards: edge.forwards, grants, refusals };
}

const changes = (forwards, who, name) => [
  forwards.skip(who, name, { discard: true }),
  forwards.move(who, name, 'next'),
  forwards.newOrigin(who, name),
  forwards.dismiss(who, name),
  forwards.forget(who, name),
];

test("the upstream's words are shown only to who may read the log", async () => {
  const { edge, forwards } = await start();
  const looks = (who) => [
    forwards.list(who),
    forwards.status(who, 'out'),
    forwards.wait(who, 'out', { timeoutMs: 0 }),
  ];
  for (const seen of await edge.run(Promise.all(looks(reader)))) {
    assert.match(JSON.stringify(seen), /answered 500: cannot handle SECRET/);
  }
  const others = [producer, manager, SERVER_IDENTITY].flatMap(looks);
  for (const seen of [...(await edge.run(Promise.all(others))), forwards.local()]) {
    assert.match(JSON.stringify(seen), 'answered 500');
    assert.not.match(JSON.stringify(seen), 'SECRET');
  }
});

test("the upstream's words about a dead letter are shown only to who may also read its source", async () => {
  const allows = ({ name }, _action, log) => name === 'reader' || log !== 'orders';
  const endpoints = [new Endpoint(), new Endpoint()];
  endpoints[0].answer = () => 422;
  endpoints[1].answer = ([value]) => ({ status: 500, text: `cannot handle ${value}` });
  const ofLetters = { name: 'letters', log: 'orders.dead', deadLetterLog: 'letters.dead' };
  const configured = [forwardTo(endpoints[0]), forwardTo(endpoints[1], ofLetters)];
  const edge = await Edge.start(configured, { policy: { version: 0, allows } });
  await edge.produce(['SECRET']);
  await edge.advance(1_000);
  const errorFor = async (who) => (await edge.run(edge.forwards.status(who, 'letters'))).lastError;
  assert.match(await errorFor(reader), 'cannot handle SECRET');
  assert.match(await errorFor(stranger), 'answered 500');
  assert.not.match(await errorFor(stranger), 'SECRET');
});

test('to a stranger, a forward is like one that does not exist, and each try is audited', async () => {
  const { edge, forwards, refusals } = await start();
  const ask = async (name) => {
    const looks = [forwards.status(stranger, name), forwards.wait(stranger, name, { timeoutMs: 0 })];
    const results = await edge.run(Promise.allSettled([...looks, ...changes(forwards, stranger, name)]));
    return results.map(({ reason }) => [reason.code, reason.message.replace(` ${name}:`, '')]);
  };
  assert.equal(await ask('out'), await ask('nothing'));
  assert.equal(refusals.toSorted(), [
    ...Array(5).fill('stranger CHANGE_FORWARD orders'),
    ...Array(2).fill('stranger DESCRIBE_FORWARDS orders'),
  ]);
});

test('a change without admin is refused for that reason before any other, and audited once', async () => {
  const { edge, forwards, refusals } = await start();
  const results = await edge.run(Promise.allSettled(changes(forwards, producer, 'out')));
  assert.equal(
    results.map(({ reason }) => reason.code),
    Array(5).fill('FORBIDDEN'),
  );
  assert.equal(refusals, Array(5).fill('producer CHANGE_FORWARD orders'));
});

test('a wait ends when its permission is taken away', async () => {
  const { edge, forwards, grants } = await start();
  const waiting = forwards.wait(reader, 'out', { timeoutMs: 60_000 });
  await edge.advance(500);
  delete grants.reader;
  assert.is((await edge.refusal(waiting)).code, 'POSITION_NOT_FOUND');
});

test('between nodes the quoted response travels apart from the status', () => {
  const json = answer({ report: bytes });
  const pass = (from, to, report) => {
    const w = new Writer();
    from.write(w, { report });
    return to.read(new Reader(w.copy())).report;
  };
  const ours = {
    forwards: [
      { lastError: 'the upstream answered 500', fullError: 'SECRET', possiblyRepeated: 1, retimed: 2 },
    ],
  };
  assert.not.match(JSON.stringify(JSON.parse(pass(reportResponse, json, ours)).forwards), 'SECRET');
  assert.equal(pass(reportResponse, reportResponse, ours), ours);
});

test.run();
