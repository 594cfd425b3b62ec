// Searching by key in a trimmed log that has a gzip producer, and therefore no key index.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import { run, serve } from '../../support/in-process.ts';
import { endAll } from '../../support/sidecar.ts';

const test = suite('key-index/scan');
let address: string;

const get = async (query) => (await fetch(`http://${address}/v1/logs/default/records?${query}`)).json();
const consume = (...args) => run(['consume', 'default', '--template', '{offset}', '--to', address, ...args]);

test.before(async () => {
  ({ address } = await serve());
  const client = await connect(address);
  const producer = client.producer('default', { name: 'shop', compression: 'gzip' });
  await client.produce('default', { key: 'acme', value: 'trimmed' });
  for (let i = 1; i < 40; i++)
    producer.append({ key: i < 4 || i === 38 ? 'acme' : 'acme2', value: 'x'.repeat(100_000) });
  await producer.flush();
  await client.logs.trim('default', 1);
  await client.close();
});
test.after(endAll);

test('the error recommends a scan, and no command that would break the producer', async () => {
  const { stderr } = await consume('--key', 'acme', '--from', 'earliest');
  for (const message of [(await get('key=acme&from=earliest')).message, stderr]) {
    assert.match(message, /--scan.*scan=true/, message);
    assert.not.match(message, '--compressions');
  }
});

test('an HTTP scan returns every retained match in bounded pages', async () => {
  const pages = [];
  for (let page = { nextOffset: 'earliest' }; !page.upToDate;) {
    page = await get(`key=acme&scan=true&limit=2&from=${page.nextOffset}`);
    pages.push(page.records.map(({ offset }) => offset));
  }
  assert.equal(pages.slice(0, 3), [[1, 2], [3], []]);
  assert.equal(pages.flat(), [1, 2, 3, 38]);
  assert.match((await get('scan=true')).message, 'key or keyBase64');
  assert.match((await get('scan=true&key=a&wait=1s')).message, 'cannot be combined with wait');
  assert.match((await get('scan=true&key=a&last=true')).message, 'cannot be combined with last');
  assert.is((await get('scan=true&key=a&from=0')).code, 'OFFSET_OUT_OF_RANGE');
});

test('consume --scan prints every retained match', async () => {
  assert.is((await consume('--key', 'acme', '--scan')).stdout, '1\n2\n3\n38\n');
  assert.is((await consume('--key', 'acme', '--scan', '--last')).stdout, '38\n');
  assert.is((await consume('--scan')).code, 2);
});

test.run();
