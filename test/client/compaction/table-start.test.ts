// The table start in the library, HTTP and the command. All tests share one long history, and may only consume.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../../src/client/client.ts';
import { send } from '../../http/support.ts';
import { withClient } from '../../support/clients.ts';
import { run, serve } from '../../support/in-process.ts';
import { endAll, type RunResult, type Server, until } from '../../support/sidecar.ts';
import { Cache, consumeOnly, HOUR_MS, TABLE_START_MIN, write, writeHistory } from './support.ts';

const test = suite('client/compaction/table-start');
const LOG = 'customers';
const TABLE = { cold: '1', hot: 'latest' };
let server: Server;
let client: Client;
/** The checkpoint of a reader that has the key `erased`, whose tombstone is below the table start. */
let checkpoint: string;

test.before(async () => {
  const first = await serve();
  await withClient(first.address, async (admin) => {
    const { logUid } = await admin.logs.create(LOG, { keyIndex: true });
    await write(admin, LOG, 'cold=1', 'erased=1', '=keyless');
    await admin.logs.alter(LOG, { compact: true, retainMs: HOUR_MS });
    checkpoint = `${logUid}:3`;
    await write(admin, LOG, 'erased');
    await writeHistory(admin, LOG);
    await admin.logs.create('trimmed', { keyIndex: true });
    for (const log of ['default', 'trimmed'])
      for (const text of ['a=1', 'b=2']) await write(admin, log, text);
    await admin.logs.trim('trimmed', 1);
  });
  await first.end();
  server = await serve({ dataDir: first.dataDir, args: consumeOnly() });
  client = await connect(server.address);
  await until(async () => (await client.logs.compaction(LOG)).keylessRetained === 1);
});
test.after(async () => {
  await client?.close();
  await endAll();
});

const api = (path: string) => send(`http://${server.address}/v1/logs/${path}`);
const sidelog = (command: string): Promise<RunResult> => run([...command.split(' '), '--to', server.address]);

function assertSkipsHistory(offset: unknown): void {
  assert.ok(Number(offset) > TABLE_START_MIN, `${offset} is not the table start`);
}

test('readTable starts at the table start, unless it can resume', async () => {
  const cache = new Cache(client, LOG, { checkpoint: `${'0'.repeat(32)}:1` });
  assert.is(await cache.next(), 'reset');
  assertSkipsHistory(cache.checkpoint.split(':')[1]);
  await cache.until();
  assert.equal(Object.fromEntries(cache.table), TABLE);
  assert.is(await new Cache(client, LOG, { checkpoint }).next(), 'erased');
});

test('HTTP reads the table from the table start, and every record from earliest', async () => {
  const { records, nextOffset, committedEnd } = (await api(`${LOG}/records?from=table&limit=100000`)).json;
  assertSkipsHistory(records[0].offset);
  for (let from = nextOffset; from < committedEnd;) {
    const page = (await api(`${LOG}/records?from=${from}&limit=100000`)).json;
    for (const record of page.records) records.push(record);
    from = page.nextOffset;
  }
  assert.equal(Object.fromEntries(records.map(({ key, value }) => [key, value])), TABLE);
  assert.is((await api(`${LOG}/records?from=earliest&limit=1`)).json.records[0].offset, 0);
  const scanned = await api(`${LOG}/records?from=table&key=hot&scan=true&limit=1`);
  assertSkipsHistory(scanned.json.records[0].offset);
});

test('consume --from table prints the table, and does not warn about copies', async () => {
  const { code, stdout, stderr } = await sidelog(
    `consume ${LOG} --from table --template {offset}:{key}:{value}`,
  );
  const records = stdout
    .trimEnd()
    .split('\n')
    .map((line) => line.split(':'));
  assert.equal([code, stderr], [0, '']);
  assertSkipsHistory(records[0]![0]);
  assert.equal(Object.fromEntries(records.map(([, key, value]) => [key, value])), TABLE);
});

test('a read by key from the table finds a value whose original is below the table start', async () => {
  assert.is((await api(`${LOG}/records?from=table&key=cold`)).json.records[0].value, '1');
  for (const mode of ['', ' --scan']) {
    assert.match((await sidelog(`consume ${LOG} --from table --key cold${mode}`)).stdout, /^1\n/, mode);
  }
});

test('a plain log is a table until it is trimmed', async () => {
  assert.is((await api('default/records?from=table')).json.records.length, 2);
  assert.is((await sidelog('consume default --from table')).stdout, '1\n2\n');
  for (const query of ['', '&key=b', '&key=b&scan=true']) {
    const { status, json } = await api(`trimmed/records?from=table${query}`);
    assert.is(status, 400, query);
    assert.match(json.message, /could lack keys: from=earliest/);
  }
  assert.match((await sidelog('consume trimmed --from table')).stderr, /could lack keys; --from earliest/);
});

test('every status has the table start and the records without a key, but not for a plain log', async () => {
  const described = JSON.parse((await sidelog(`log describe ${LOG}`)).stdout).compaction;
  for (const status of [
    await client.logs.compaction(LOG),
    (await api(`${LOG}/compaction`)).json,
    described,
  ]) {
    assertSkipsHistory(status.tableStart);
    assert.is(status.keylessRetained, 1);
  }
  assert.not.ok('tableStart' in (await api('default/compaction')).json);
});

test.run();
