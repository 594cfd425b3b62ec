// A mirror beside a JetStream mirror on a NATS leaf node: the bytes on the link, and the rate of catching up. The case
// `fleet` measures the memory of a sidelog hub with many mirrors.
//
//   node bench/mirrors.mjs --nats PATH [--case link,catch-up,fleet] [--records 20000] [--mirrors 1000]
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { natsHub, sidelogHub, startSidelog, until } from './support/mirror-pairs.mjs';
import { residentMiB } from './support/processes.mjs';
import { begin, inTurns, report, rounded } from './support/rounds.mjs';

const CASES = { link, 'catch-up': catchUp, fleet };
const SIZES = { records: 20_000, mirrors: 1000 };
const { values, wanted, processes, rounds } = begin('mirrors', Object.keys(CASES), ['nats'], SIZES);
const share = values.quick ? 0.02 : 1;
const SINGLE_RECORDS = 100;
const MIRRORS_PER_GATEWAY = 250;
/** Has 100 random characters, so that a link's compression gains nothing. */
const newValue = () => randomBytes(75).toString('base64');

for (const name of wanted) await CASES[name]();

async function withHubs(work) {
  const hubs = [await sidelogHub(processes), ...(values.nats ? [await natsHub(processes, values.nats)] : [])];
  await work(hubs);
  for (const hub of hubs) await hub.end();
}

function link() {
  return withHubs(async (hubs) => {
    // Bytes do not depend on the machine's speed, so the systems run together.
    const results = await Promise.all(
      hubs.map(async (hub) => ({ label: hub.label, samples: [await countBytes(hub)] })),
    );
    report('An idle link', results, 'perMinute', 'bytes/min');
    report('One record of 100 bytes, down', results, 'perRecord', 'bytes');
  });
}

async function countBytes(hub) {
  const gateway = await hub.addGateway();
  await gateway.startMirror();
  for (let sent = 0; sent <= SINGLE_RECORDS; sent++) {
    // The first record includes the mirror's setup.
    if (sent === 1) gateway.link.bytes = 0;
    await hub.append(newValue());
    await until(async () => (await gateway.count()) > sent);
  }
  const perRecord = gateway.link.bytes / SINGLE_RECORDS;
  await delay(5000 * share);
  gateway.link.bytes = 0;
  const minutes = 2 * share;
  await delay(minutes * 60_000);
  const perMinute = gateway.link.bytes / minutes;
  await gateway.end();
  return { perRecord, perMinute };
}

/** Appends each record with its own request, 100 at a time. */
async function fill(append, count) {
  for (let left = count; left > 0; left -= 100)
    await Promise.all(Array.from({ length: Math.min(100, left) }, () => append(newValue())));
}

function catchUp() {
  const count = Math.ceil(values.records * share);
  return withHubs(async (hubs) => {
    for (const hub of hubs) await fill(hub.append, count);
    const results = await inTurns(hubs, { rounds, warmRounds: 0 }, async (hub) => {
      const gateway = await hub.addGateway();
      const beganMs = performance.now();
      await gateway.startMirror();
      await until(async () => (await gateway.count()) === count);
      const rate = (1000 * count) / (performance.now() - beganMs);
      await gateway.end();
      return { rate, perRecord: gateway.link.bytes / count };
    });
    report(`A new mirror catches up with ${rounded(count)} records`, results, 'rate', 'records/s');
    report('Bytes per record meanwhile', results, 'perRecord', 'bytes');
  });
}

/** Each mirror has its own connection, so a few gateways with many mirrors look like a fleet to the hub. */
async function fleet() {
  const mirrors = Math.ceil(values.mirrors * share);
  const hub = await startSidelog(processes, ['--memory-budget', '256MiB']);
  const gateways = [];
  for (let left = mirrors; left > 0; left -= MIRRORS_PER_GATEWAY) {
    const flag = (_, i) => `--mirror=copy-${i}=sidelog://127.0.0.1:${hub.port}/default`;
    gateways.push(
      await startSidelog(processes, Array.from({ length: Math.min(left, MIRRORS_PER_GATEWAY) }, flag)),
    );
  }
  let total = 0;
  const areCurrent = async () => {
    const lists = await Promise.all(gateways.map(({ client }) => client.logs.list({ prefix: 'copy-' })));
    return lists.flat().filter(({ committedEnd }) => committedEnd === total).length === mirrors;
  };
  for (const count of [1, 2000]) {
    await fill((value) => hub.client.produce('default', { value }), count);
    total += count;
    await until(areCurrent, 500);
    console.log(
      `A hub with ${mirrors} mirrors, at offset ${total}: at most ${rounded(residentMiB(hub, 'VmHWM'))} MiB`,
    );
  }
  for (const server of [...gateways, hub]) await server.end();
}
