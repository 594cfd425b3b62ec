// A TCP proxy that can delay a request, as a congested network does.
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { until } from '../../support/sidecar.ts';
import { TIMEOUT_MS } from '../local-processes.ts';

export async function startProxy(target) {
  const [host, port] = target.split(':');
  let trigger = null;
  let delayed = null;
  const server = createServer({ noDelay: true }, (client) => {
    const upstream = connect({ host, port, noDelay: true });
    client.on('error', () => upstream.destroy());
    upstream.on('error', () => client.destroy());
    client.on('data', (chunk) => {
      if (trigger === null || !chunk.includes(trigger)) return;
      trigger = null;
      delayed = upstream;
      upstream.cork();
    });
    client.pipe(upstream).pipe(client);
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return {
    address: `127.0.0.1:${server.address().port}`,
    /** Delays the next request that contains `text`. Resolves with a function that delivers it. */
    async delay(text) {
      trigger = text;
      await until(() => delayed, TIMEOUT_MS);
      return () => delayed.uncork();
    },
  };
}
