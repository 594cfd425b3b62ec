// `produce` with several addresses, when a node cannot tell whether a batch was stored.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ErrorCode } from '../../src/wire/errors.ts';
import { Op } from '../../src/wire/ops.ts';
import { FakeServer } from '../client/fake-server.ts';
import { endAll, exitOf, run, spawnSidelog, until } from '../support/sidecar.ts';

const test = suite('cli/produce-failover');
let first: FakeServer;
let second: FakeServer;

test.before.each(async () => {
  [first, second] = [new FakeServer(), new FakeServer()];
  second.logs.set('t', first.log);
  await Promise.all([first.listen(), second.listen()]);
});
test.after.each(async () => {
  await endAll();
  await Promise.all([first.close(), second.close()]);
});

function command(...args: string[]): string[] {
  return ['produce', 't', '--to', `${first.address},${second.address}`, ...args];
}

function hasIdempotentBatch(): boolean {
  return [...first.log.producers.values()].some(({ nextSeq }) => nextSeq > 0);
}

test('a pipe that stays open survives a lost leader, and stores each line once', async () => {
  const child = spawnSidelog(command());
  let lines = 0;
  const writeLine = async (): Promise<void> => {
    child.stdin!.write(`${lines++}\n`);
    await until(() => first.log.end >= lines || child.exitCode !== null);
  };
  await until(async () => {
    await writeLine();
    return hasIdempotentBatch();
  });

  // The leader stores the batch, but the node does not learn that. The node then has no leader.
  let attempts = 0;
  first.hooks.set(Op.PRODUCE, (conn, id, payload) => {
    const isFirstAttempt = attempts++ === 0;
    if (isFirstAttempt) first.answer({ ...conn, reply: () => {} }, Op.PRODUCE, id, payload);
    conn.error(Op.PRODUCE, id, isFirstAttempt ? ErrorCode.LEADERSHIP_LOST : ErrorCode.NO_LEADER);
    return true;
  });
  await writeLine();
  child.stdin!.end(`${lines++}\n`);
  assert.is(await exitOf(child), 0);
  assert.is(first.log.end, lines);
  assert.ok(second.produced.length > 0);
});

test('a line waits for the registration, which another node can serve', async () => {
  first.hooks.set(Op.INIT_PRODUCER, (conn, id) => {
    conn.error(Op.INIT_PRODUCER, id, ErrorCode.TIMEOUT);
    return true;
  });
  const child = spawnSidelog(command());
  let lines = 0;
  await until(async () => {
    child.stdin!.write(`${lines++}\n`);
    await until(() => first.log.end === lines);
    return second.produced.length > 0;
  });
  child.stdin!.end();
  assert.is(await exitOf(child), 0);
  assert.ok(hasIdempotentBatch());
  assert.is(first.log.end, lines);
});

test('an idempotent producer gives one node only a part of --timeout', async () => {
  assert.is((await run(command('--producer', 'p', '--timeout', '24s'), { input: 'a\n' })).code, 0);
  assert.is(first.produced[0]!.timeoutMs, 8_000);
});

test.run();
