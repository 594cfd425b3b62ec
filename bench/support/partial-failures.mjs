// The cases of bench/cluster.mjs in which a node breaks halfway, and the case in which none does although
// the host is overloaded. Each case starts its own cluster.
import { spawn } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Network, whyNoNetwork } from '../../test/chaos/hosts.mjs';
import { here, product } from './processes.mjs';
import { Cluster } from './nodes.mjs';

const { connect } = createRequire(import.meta.url)(product);
const HUNG_SYNCS = join(here, '..', 'test', 'support', 'hung-syncs.cjs');
const PACE_MS = 10;
const GIVE_UP_MS = 60_000;
const BUSY_PROCESSES_PER_CORE = 4;

/** Returns how long appends through a follower pause when the leader's syncs hang, in ms for each round. */
export async function hungDisk(processes, rounds) {
  const pauses = [];
  for (let round = 0; round < rounds; round++) {
    const cluster = await Cluster.start(processes, { preload: HUNG_SYNCS });
    const leader = await cluster.settled();
    const path = `${cluster.dataDirectory(leader)}.hang`;
    pauses.push(await pauseOfAppends(cluster.addresses[(leader + 1) % 3], () => writeFileSync(path, '')));
    rmSync(path);
    await cluster.end();
  }
  return pauses;
}

/**
 * The same when the path between that follower and the leader is cut, in turn in both directions and in each
 * one. Returns a reason instead if network namespaces are not permitted.
 */
export async function cutPath(processes, rounds) {
  const reason = whyNoNetwork();
  if (reason !== '') return reason;
  const network = new Network(3);
  const pauses = [];
  for (let round = 0; round < rounds; round++) {
    const cluster = await Cluster.start(processes, { network });
    const leader = await cluster.settled();
    const follower = (leader + 1) % 3;
    const [there, back] = [
      [follower + 1, leader + 1],
      [leader + 1, follower + 1],
    ];
    let heal;
    const cut = () => {
      heal = network.cutPaths([[there, back], [there], [back]][round % 3]);
    };
    pauses.push(await pauseOfAppends(cluster.addresses[follower], cut));
    heal();
    await cluster.end();
  }
  return pauses;
}

/** Returns how many leads move because of a disk or a path while the processor and the disk are overloaded. */
export async function overloadedHost(processes, seconds) {
  const cluster = await Cluster.start(processes);
  const hogs = startHogs(processes.newFolder(), seconds);
  const client = await connect(cluster.addresses);
  const producer = client.producer('default', { name: 'overload', deliveryTimeoutMs: Infinity });
  let acks = 0;
  for (const untilMs = performance.now() + seconds * 1000; performance.now() < untilMs; acks += 16) {
    await Promise.all(Array.from({ length: 16 }, () => producer.send({ value: Buffer.alloc(1024) })));
  }
  for (const hog of hogs) hog.kill('SIGKILL');
  await client.close();
  let moves = 0;
  for (const address of cluster.addresses) {
    const metrics = await (await fetch(`http://${address}/metrics`)).text();
    for (const [, count] of metrics.matchAll(/^sidelog_leader_evacuations_total\S* (\d+)/gm)) moves += +count;
  }
  await cluster.end();
  return { moves, acks, hogs: hogs.length };
}

/** Starts busy loops, and a process that keeps writing and syncing 16 MiB. All of them end by themselves. */
function startHogs(folder, seconds) {
  const file = JSON.stringify(join(folder, 'hog'));
  const write = `fs.writeFileSync(${file}, Buffer.alloc(1 << 24, 1), { flush: true })`;
  const bodies = [write, ...Array(BUSY_PROCESSES_PER_CORE * availableParallelism()).fill('')];
  return bodies.map((body) =>
    spawn(process.execPath, ['-e', `while (process.uptime() < ${seconds}) { ${body} }`], { stdio: 'ignore' }),
  );
}

/** Returns the time from a fault until a record that was sent after it is acknowledged at `address`. */
async function pauseOfAppends(address, beginFault) {
  const client = await connect(address);
  const producer = client.producer('default', { name: 'bench', deliveryTimeoutMs: GIVE_UP_MS });
  await producer.send({ value: 'before' });
  beginFault();
  const beganMs = performance.now();
  let pauseMs = null;
  const note = () => {
    pauseMs ??= performance.now() - beganMs;
  };
  const sends = [];
  while (pauseMs === null) {
    sends.push(producer.send({ value: 'after' }).finally(note));
    await delay(PACE_MS);
  }
  await Promise.all(sends);
  await client.close();
  return pauseMs;
}
