// Who may do what: the lines of a policy, and every op for every kind of client, allowed or denied.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect, SidelogError } from '../../src/client/client.ts';
import { FilePolicy } from '../../src/serve/permissions/policy.ts';
import { parseRules } from '../../src/serve/permissions/rules.ts';
import { listLogsRequest, listLogsResponse } from '../../src/wire/messages.ts';
import { Op, opKind, OpKind } from '../../src/wire/ops.ts';
import { decode, EMPTY, World } from '../replica/support.ts';
import { ALL, REQUESTS } from '../support/requests.ts';
import type { Right } from '../support/requests.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('access/policy');

test.after(endAll);

const POLICY = `
# Apps
p, orders-api, orders*, produce
p, billing, orders*, consume
p, billing, billing, produce

p, owners, orders*, admin
g, anna, staff
g, staff, owners
p, root, *, produce
p, root, *, consume
p, root, *, admin
p, analyst, orders*, read
`;

/** What each may do with the log `orders`; nobody but root may do anything with `other`. */
const CLIENTS: Readonly<Record<string, readonly Right[]>> = {
  'orders-api': ['produce', 'any'], billing: ['read', 'consume', 'any'], analyst: ['read', 'any'],
  anna: ['admin', 'any'], root: [...ALL, 'any', 'cluster'], nobody: [], local: [], 'orders-api2': [],
};

test('every op for every client: what no line allows is refused, and the refusal names the field, whether the log exists or not', async () => {
  // Neither names a log: lists are tested below, and forwards with the sidecar that serves them.
  const apart = ['LIST_LOGS', 'FORWARD_CONTROL'];
  const asked = Object.keys(Op).filter((name) => opKind(Op[name]) === OpKind.REQUEST && !apart.includes(name));
  assert.equal(Object.keys(REQUESTS).sort(), asked.sort());
  const world = await World.start({ policy: new FilePolicy(parseRules(POLICY)) });
  const root = await world.connect({ name: 'root' });
  for (const log of ['orders', 'other']) await root.createLog(log);
  for (const [name, rights] of Object.entries(CLIENTS)) {
    const client = await world.connect({ name });
    for (const [op, { needs, or, and, payload, field }] of Object.entries(REQUESTS)) {
      for (const log of ['orders', 'other', 'orders-ghost', 'ghost']) {
        const hasRight = (rights.includes(needs) || rights.includes(or)) && (and === undefined || rights.includes(and));
        const isAllowed = name === 'root' || (hasRight && (log.startsWith('orders') || op === 'DESCRIBE_CLUSTER'));
        const id = client.send(Op[op as keyof typeof Op], payload(log));
        await world.settle();
        const { code, error } = decode(client.answers(id)[0]!, EMPTY);
        const what = `${name}: ${op} ${log}: ${code}`;
        assert.is(code !== 'FORBIDDEN', isAllowed, what);
        if (!isAllowed) assert.is(error.detail.field, field, what);
      }
      if (op === 'DELETE_LOG') for (const log of ['orders', 'other']) await root.createLog(log);
    }
  }
});

test('a list shows what one has a right to, and no more', async () => {
  const world = await World.start({ policy: new FilePolicy(parseRules(POLICY)) });
  const root = await world.connect({ name: 'root' });
  for (const log of ['orders', 'orders-eu', 'billing', 'other']) await root.createLog(log);
  const seen = async (name: string): Promise<string> => {
    const client = await world.connect({ name });
    const { value } = await client.call(Op.LIST_LOGS, listLogsRequest, { prefix: '' }, listLogsResponse);
    return value.logs.map(({ log }) => log).join();
  };
  assert.is(await seen('orders-api'), 'orders,orders-eu');
  assert.is(await seen('billing'), 'billing,orders,orders-eu');
  assert.is(await seen('root'), 'billing,default,orders,orders-eu,other');
  assert.is(await seen('nobody'), '');
});

test('a wrong line is named, with what is accepted; groups may be in each other', () => {
  const wrong: [string, RegExp][] = [
    ['p, a, x, write', /^line 1: "p, a, x, write": "write" is no action; there are read, produce, consume, jobs, admin$/],
    ['\n\nq, a', /^line 3: .*neither p nor g/],
    ['p, a, x', /expected p, SUBJECT, LOG, ACTION/],
    ['p, a, x, produce, allow', /expected p, SUBJECT, LOG, ACTION/],
    ['p, a, *x, produce', /"\*x" is not the name of a log/],
    ['p, a, or ders, produce', /is not the name of a log/],
    ['p, *, x, produce', /a subject is one name/],
    ['g, a', /expected g, USER, GROUP/],
  ];
  for (const [text, message] of wrong) assert.throws(() => parseRules(text), message, text);
  const rules = parseRules('\uFEFFg,a,b\r\ng,b,a\r\np,b,x,consume\r\n');
  assert.is(rules.find('a', 'consume', 'x')!.line, 3);
  assert.is(rules.find('b', 'consume', 'x2'), null);
});

test('`policy check` says which line decides', async () => {
  const cwd = temporaryFolder();
  writeFileSync(join(cwd, 'policy.csv'), POLICY);
  const check = async (...args: string[]) => {
    const { code, stdout, stderr } = await run(['policy', 'check', ...args], { cwd });
    return { code, said: stdout === '' ? stderr : (JSON.parse(stdout) as Record<string, unknown>) };
  };
  assert.equal(await check('orders-api', 'produce', 'orders-eu'), { code: 0, said: { allowed: true, file: 'policy.csv', line: 3, rule: 'p, orders-api, orders*, produce' } });
  assert.equal(await check('orders-api', 'consume', 'orders-eu'), { code: 1, said: { allowed: false, file: 'policy.csv', line: null, rule: null } });
  assert.is((await check('anna', 'admin', 'orders*')).code, 0);
  assert.is((await check('anna', 'admin', '*')).code, 1);
  assert.match((await check('anna', 'write', 'orders')).said as string, '"write" is no action; expected read, produce, consume, jobs or admin');
  assert.match((await check('anna', 'admin', 'x', '--policy', 'nowhere')).said as string, 'there is no nowhere');
});

test('a running server takes a new policy, cuts off who lost a right, keeps the old one when the new one is wrong, and notes refusals', async () => {
  const folder = temporaryFolder();
  const [file, audit] = [join(folder, 'policy.csv'), join(folder, 'audit.jsonl')];
  writeFileSync(file, 'p, local, default, produce\np, local, default, consume\n');
  const server = await serve({ args: ['--policy', file, '--audit-log', audit] });
  const client = await connect(server.address);
  const refusal = (work: Promise<unknown>): Promise<string> => work.then(() => 'allowed', (error: SidelogError) => error.name);
  await client.produce('default', { value: 'a' });
  const reading = (async () => {
    for await (const _ of client.subscribe('default', { from: 'next' }));
  })().then(() => '', (error: Error) => error.name);
  for (let i = 0; i < 3; i++) assert.is(await refusal(client.logs.create('x')), 'FORBIDDEN');
  assert.is((await fetch(`http://${server.address}/metrics`)).status, 403);

  writeFileSync(file, 'p, local, default, write\n');
  await until(() => server.output.stderr.includes('policy not renewed'));
  assert.match(server.output.stderr, 'line 1');
  await client.produce('default', { value: 'b' });

  writeFileSync(file, 'p, local, default, produce\np, local, x, admin\n');
  assert.is(await reading, 'FORBIDDEN');
  await client.produce('default', { value: 'c' });
  assert.is(await refusal(client.logs.create('x')), 'allowed');
  await client.close();
  assert.is(await server.end(), 0);

  const lines = readFileSync(audit, 'utf8').trim().split('\n').map((line) => JSON.parse(line) as Record<string, unknown>);
  const short = lines.map(({ event, subject, op, log, repeated }) => [event, subject, op, log, repeated ?? 0].join(' '));
  assert.equal(short, ['refused local CREATE_LOG x 0', 'refused local GET /metrics  0', 'refused local SUBSCRIBE default 0', 'allowed local CREATE_LOG x 0', 'refused local CREATE_LOG x 2']);
  assert.is(server.output.stderr.split('"event":"refused"').length - 1, 2, server.output.stderr);
});

test.run();
