// The events behind the page, without a browser.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, exitOf, until } from '../support/sidecar.ts';

const test = suite('page/events');

test.after(endAll);

/** Reads until the events match; then it leaves. */
async function told(url: string, pattern: RegExp): Promise<string> {
  let text = '';
  for await (const part of (await fetch(url, { signal: AbortSignal.timeout(30_000) })).body!) {
    if (pattern.test((text += Buffer.from(part).toString()))) break;
  }
  assert.match(text, pattern);
  return text;
}

test('has a page of records however large they are, and the figures of a log that was not open', async () => {
  const first = await serve();
  await run(['log', 'create', 'large', '--to', first.address]);
  await run(['produce', 'large', '--to', first.address], { input: `${'x'.repeat(400_000)}\n`.repeat(22) });
  await first.end();
  const { address } = await serve({ dataDir: first.dataDir });
  await told(`http://${address}/events`, /"committedEnd":22/);
  const text = await told(`http://${address}/events?log=large`, /"page":.*\n/);
  const { records } = JSON.parse(/"page":(.*)}/.exec(text)![1]!);
  assert.equal(records.map(({ offset }) => offset), Array.from({ length: 20 }, (_, i) => 21 - i));
  assert.ok(text.length < 20_000);
  for (const log of ['none', '%ff%00', 'x'.repeat(5000), '$cluster']) {
    await told(`http://${address}/events?log=${log}`, /"page":"/);
  }
});

test('a page has the records around a damaged one, and says what is missing', async () => {
  const first = await serve();
  const client = await connect(first.address);
  for (const value of ['before', 'damaged', 'after']) await client.produce('default', { value });
  await client.close();
  await first.end();
  const files = readdirSync(first.dataDir, { recursive: true, encoding: 'utf8' });
  for (const path of files.filter((file) => file.endsWith('.seg')).map((file) => join(first.dataDir, file))) {
    writeFileSync(path, readFileSync(path, 'latin1').replace('damaged', 'DAMAGED'), 'latin1');
  }
  const { address } = await serve({ dataDir: first.dataDir });
  const text = await told(`http://${address}/events?log=default`, /"page":.*\n/);
  const { records, fault } = JSON.parse(/"page":(.*)}/.exec(text)![1]!);
  assert.equal(records.map(({ value }) => value.text), ['after', 'before']);
  assert.match(fault, /damage|cannot be read/);
});

test('--http-open shows figures to a stranger, and no records', async () => {
  const { address } = await serve({ args: ['--http-open', '--no-local-identity', '--tokens', '/dev/null'] });
  await told(`http://${address}/events?log=default`, /"name":"default".*"page":"this server takes only/s);
});

test('viewers are bounded, and hold up no stop', async () => {
  const { address, child } = await serve({ ownProcess: true, args: ['--shutdown-grace', '10m'] });
  const url = `http://${address}/events`;
  const viewers = await Promise.all(Array.from({ length: 32 }, () => fetch(url)));
  assert.is((await fetch(url)).status, 503);
  await viewers.pop()!.body!.cancel();
  await until(async () => (await fetch(url, { method: 'HEAD' })).ok);
  child.kill();
  await until(() => child.exitCode !== null, 30_000);
  assert.is(await exitOf(child), 0);
  assert.ok(viewers.every(({ ok }) => ok));
});

test.run();
