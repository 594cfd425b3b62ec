// A hub and a gateway of each system, connected through a link that counts its bytes. Both sync every write.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { NatsConnection } from './nats.mjs';
import { freeAddress, product } from './processes.mjs';
import { dial } from './queues/line.mjs';
import { listening, versionOf } from './systems.mjs';

const { connect } = createRequire(import.meta.url)(product);

/** Counts the TCP payload of both directions. It relays nothing until `opened` resolves. */
async function linkTo(port, opened) {
  const link = { bytes: 0 };
  const server = createServer({ noDelay: true }, async (near) => {
    await opened;
    const far = dial(port);
    for (const [from, to] of [
      [near, far],
      [far, near],
    ]) {
      from.on('data', (chunk) => (link.bytes += chunk.length)).on('error', () => to.destroy());
      from.pipe(to);
    }
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  link.address = `127.0.0.1:${server.address().port}`;
  link.connected = once(server, 'connection');
  return link;
}

export async function startSidelog(processes, flags = []) {
  const common = ['--data-dir', processes.newFolder(), '--listen', '127.0.0.1:0', '--log-level', 'error'];
  const server = await processes.serve([product, 'serve', ...common, ...flags]);
  const client = await connect(`127.0.0.1:${server.port}`);
  return { ...server, client, end: () => client.close().then(() => processes.stop(server)) };
}

export async function sidelogHub(processes) {
  const hub = await startSidelog(processes);
  return {
    label: 'sidelog',
    append: (value) => hub.client.produce('default', { value }),
    end: hub.end,
    async addGateway() {
      let startMirror;
      const link = await linkTo(hub.port, new Promise((resolve) => (startMirror = resolve)));
      const { client, end } = await startSidelog(processes, [
        '--mirror',
        `copy=sidelog://${link.address}/default`,
      ]);
      await link.connected;
      const count = async () => (await client.logs.list({ prefix: 'copy' }))[0]?.committedEnd ?? 0;
      return { link, startMirror, count, end };
    },
  };
}

async function startNats(processes, program, domain, leafnodes) {
  const folder = processes.newFolder();
  const address = await freeAddress();
  const jetstream = { store_dir: folder, domain, sync_interval: 'always' };
  const file = join(folder, 'nats.conf');
  writeFileSync(file, JSON.stringify({ listen: address, jetstream, leafnodes }));
  const server = processes.start(program, ['-c', file]);
  await listening(portOf(address));
  const connection = new NatsConnection(dial(portOf(address)));
  return {
    async request(subject, body = '') {
      const response = JSON.parse(await connection.request(subject, body));
      if (response.error) throw new Error(response.error.description);
      return response;
    },
    async end() {
      connection.close();
      await processes.stop(server);
    },
  };
}

export async function natsHub(processes, program) {
  const listen = await freeAddress();
  const hub = await startNats(processes, program, 'hub', { listen, no_advertise: true });
  await hub.request('$JS.API.STREAM.CREATE.s', JSON.stringify({ name: 's' }));
  return {
    label: `NATS ${versionOf(program)}, leaf node`,
    append: (value) => hub.request('s', value),
    end: hub.end,
    async addGateway() {
      const link = await linkTo(portOf(listen));
      const { request, end } = await startNats(processes, program, 'edge', {
        remotes: [{ url: `nats://${link.address}` }],
      });
      await until(() => request('$JS.hub.API.INFO').catch(() => false));
      const settings = { name: 'copy', mirror: { name: 's', external: { api: '$JS.hub.API' } } };
      const startMirror = () => request('$JS.API.STREAM.CREATE.copy', JSON.stringify(settings));
      const count = async () => (await request('$JS.API.STREAM.INFO.copy')).state.messages;
      return { link, startMirror, count, end };
    },
  };
}

export async function until(holds, pauseMs = 10) {
  const deadlineMs = performance.now() + 180_000;
  while (!(await holds())) {
    if (performance.now() > deadlineMs) throw new Error(`timed out: ${holds}`);
    await delay(pauseMs);
  }
}

function portOf(address) {
  return Number(address.split(':')[1]);
}
