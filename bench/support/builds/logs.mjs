// The case of bench/builds.mjs with many logs: making them, and `sidelog group list` after a restart.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { startNode } from '../nodes.mjs';
import { here } from '../processes.mjs';

const LOGS = 1000;
/** Requests in flight. */
const LANES = 32;

export const LOG_CASES = {
  logs: {
    title: 'many logs without groups',
    sides: (builds, { processes, share }) =>
      builds.map(({ label, path }) => ({ label, measure: () => measure(processes, path, LOGS * share) })),
    warmRounds: 0,
    roundsMax: 1,
  },
};

async function measure(processes, build, count) {
  const flags = ['--max-logs', `${count + 1}`, '--shutdown-grace', '5m'];
  const options = { build, flags, data: processes.newFolder(), preload: join(here, 'support', 'usage.cjs') };
  const first = await startNode(processes, options);
  const made = await costOf(first, () => makeLogs(build, first.address, count));
  await processes.stop(first);
  const node = await startNode(processes, options);
  const listed = await costOf(node, () =>
    execFileSync(process.execPath, [build, 'group', 'list', '--to', node.address]),
  );
  const metrics = await (await fetch(`http://${node.address}/metrics`)).text();
  await node.end();
  return {
    'syncs for making one': made.syncs / count,
    'ms of processor time for making one': made.cpuMs / count,
    'ms for group list': listed.ms,
    'logs that are opened for it': Number(/^sidelog_log_opens_total (\d+)/m.exec(metrics)[1]),
  };
}

async function makeLogs(build, address, count) {
  const client = await createRequire(import.meta.url)(build).connect(address);
  let next = 0;
  const lane = async () => {
    while (next < count) await client.logs.create(`chat-${next++}`);
  };
  await Promise.all(Array.from({ length: LANES }, lane));
  await client.close();
}

async function costOf({ child }, work) {
  const lines = createInterface({ input: child.stdout });
  const usage = async () => {
    const answer = once(lines, 'line');
    child.kill('SIGURG');
    return JSON.parse((await answer)[0]);
  };
  const before = await usage();
  const beganMs = performance.now();
  await work();
  const ms = performance.now() - beganMs;
  const after = await usage();
  return { ms, syncs: after.syncs - before.syncs, cpuMs: after.cpuMs - before.cpuMs };
}
