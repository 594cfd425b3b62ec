// The timeout of a read whose response arrives slowly.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Client, connect, type SidelogError } from '../../src/client/client.ts';
import { withClient } from '../support/clients.ts';
import { serve } from '../support/in-process.ts';
import { proxyTo, type TcpProxy } from '../support/proxy.ts';
import { endAll } from '../support/sidecar.ts';

const test = suite('client/slow-link');
const SIZE = 100_000;

test.after(endAll);

/** Returns the size of the fetched value, or the error's code. */
async function fetchThrough(impair: (proxy: TcpProxy) => void, isExplicit = false): Promise<number | string> {
  const { address } = await serve();
  await withClient(address, (client) => client.produce('default', [{ value: 'x'.repeat(SIZE) }]));
  const proxy = await proxyTo(address);
  const client = await connect({ address: proxy.address, ...(isExplicit && { requestTimeoutMs: 700 }) });
  // This shortens the default timeout.
  Object.assign(Client.contextOf(client), { requestTimeoutMs: 700 });
  impair(proxy);
  try {
    return (await client.fetch('default')).records[0]!.value!.length;
  } catch (error) {
    return (error as SidelogError).code;
  } finally {
    proxy.close();
    await client.close();
  }
}

test('a read outlasts the default timeout while its response is arriving', async () => {
  assert.is(await fetchThrough((proxy) => proxy.throttle(SIZE / 1.5)), SIZE);
});

test('a read times out if its response stops halfway', async () => {
  const truncate = (proxy: TcpProxy): void => {
    proxy.onResponse = (chunk, { client }) => client.write(chunk.subarray(0, 100));
  };
  assert.is(await fetchThrough(truncate), 'TIMED_OUT');
});

test('a timeout that the application has set is not extended', async () => {
  assert.is(await fetchThrough((proxy) => proxy.throttle(SIZE / 1.5), true), 'TIMED_OUT');
});

test.run();
