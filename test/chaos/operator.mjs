// The chaos run with an operator: real nodes on loopback are restarted, replaced, added, removed, swapped,
// restored and recovered in any order, while apps append. The operator waits for nothing but what the product
// tells it: /readyz, and commands that exit 0. After each step every acked record must be at its offset.
import { execFile } from 'node:child_process';
import { createWriteStream, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { BUILT as product, launch } from '../support/launcher.mjs';

const LOG = 'default';
const HOSTS = 5;
/** Below the ports that the system gives out by itself, so a stopped node finds its own again. */
const FIRST_PORT = 18_411;
const PATIENCE_MS = 90_000;
const PADDING = 'x'.repeat(1000);

const { connect } = createRequire(import.meta.url)(product);
const home = mkdtempSync(join(tmpdir(), 'sidelog-operator-'));
const secret = join(home, 'secret');
/** Each has `name`, `address`, `dir` and `process`. */
const hosts = [];
let members = [];
/** By offset. */
const acked = new Map();
const faults = [];

async function until(what, holds) {
  const endMs = performance.now() + PATIENCE_MS;
  while (!(await holds())) {
    if (performance.now() > endMs) throw new Error(`waited in vain until ${what}`);
    await delay(50);
  }
}

function sidelog(...args) {
  const env = { ...process.env, SIDELOG_TO: members.map(({ address }) => address).join() };
  return new Promise((resolve) => {
    execFile(process.execPath, [product, ...args], { env, cwd: home }, (error) => resolve(error === null));
  });
}

const succeeds = (...args) => until(`sidelog ${args.join(' ')} exits 0`, () => sidelog(...args));
const allIsWell = () => succeeds('cluster', 'status', '--wait', '30s');

function start(host) {
  const flags = ['--node-name', host.name, '--listen', host.address, '--data-dir', host.dir];
  const cluster = ['--cluster-secret-file', secret, '--bootstrap-expect', '3', '--catch-up-rate', '2MiB'];
  const addresses = ['--join', members.map(({ address }) => address).join()];
  host.process = launch(process.execPath, [product, 'serve', ...flags, ...cluster, ...addresses], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  host.process.stderr.pipe(createWriteStream(join(home, `${host.name}.log`), { flags: 'a' }));
}

async function stop({ process: child }, signal = 'SIGTERM') {
  if (!child?.kill(signal)) return;
  await until(`a node ends after ${signal}`, () => (child.exitCode ?? child.signalCode) !== null);
}

const get = ({ address }, path) => fetch(`http://${address}${path}`).catch(() => null);
const whyUnready = async (host) => (await get(host, '/status'))?.text().catch(() => '');

const ready = (host) => until(`${host.name} is ready`, async () => (await get(host, '/readyz'))?.ok);
const retired = (host) =>
  until(`${host.name} is out of service`, async () => /accepts no writes/.test(await whyUnready(host)));

async function joinEmpty(host) {
  await stop(host);
  rmSync(host.dir, { recursive: true, force: true });
  if (!members.includes(host)) members.push(host);
  start(host);
  await ready(host);
}

async function remove(host) {
  await stop(host);
  members = members.filter((member) => member !== host);
  await succeeds('cluster', 'remove', host.name);
}

/** Appends through one node after the other, also through those that ought to refuse. */
function runApps(pick) {
  const apps = { isPaused: false, isOver: false, underWay: 0 };
  let sent = 0;
  const append = async (client) => {
    const value = `${sent++} ${PADDING}`;
    const { baseOffset } = await client.produce(LOG, [{ value }], { timeoutMs: 2000 });
    if (acked.has(baseOffset)) faults.push(`offset ${baseOffset} was acked twice`);
    acked.set(baseOffset, value);
  };
  const visit = async ({ address }) => {
    const client = await connect({ address, connectTimeoutMs: 300 });
    try {
      for (let i = 0; i < 20 && !apps.isPaused; i++) await append(client).then(() => delay(5));
    } finally {
      await client.close();
    }
  };
  const run = async () => {
    while (!apps.isOver) {
      apps.underWay++;
      // What gets no ack promises nothing.
      if (!apps.isPaused) await visit(pick(hosts.filter((host) => host.process))).catch(() => {});
      apps.underWay--;
      await delay(20);
    }
  };
  apps.ended = Promise.all([run(), run(), run()]);
  return apps;
}

async function checkRecords() {
  const expected = [...acked];
  const found = new Map();
  const client = await connect({ address: members.map(({ address }) => address) });
  for (let offset = 0, end = 1; offset < end;) {
    const answer = await client.fetch(LOG, { from: { offset }, linearizable: true, maxBytes: 4 << 20 });
    for (const record of answer.records) found.set(record.offset, String(record.value));
    [offset, end] = [answer.nextOffset, answer.committedEnd];
  }
  await client.close();
  if (new Set(found.values()).size !== found.size) faults.push('a record is there twice');
  const lost = expected.filter(([offset, value]) => found.get(offset) !== value);
  if (lost.length > 0)
    faults.push(`${lost.length} acked records are lost, the first at offset ${lost[0][0]}`);
  if (faults.length > 0) throw new Error(faults.join('; '));
}

function stepsOf(pick, apps) {
  const spare = () => pick(hosts.filter((host) => !members.includes(host)));
  return {
    'restart each node': async () => {
      for (const host of members) {
        await stop(host, pick(['SIGTERM', 'SIGKILL']));
        start(host);
        await ready(host);
      }
    },
    'give each node a new disk': async () => {
      await succeeds('cluster', 'remove', members[0].name, '--dry-run');
      for (const host of members) await joinEmpty(host);
    },
    'move each node to a new host': async () => {
      for (const host of [...members]) {
        await joinEmpty(spare());
        await remove(host);
      }
    },
    'grow, shrink, and start the removed node again': async () => {
      await joinEmpty(spare());
      const host = pick(members);
      await remove(host);
      start(host);
      await retired(host);
      await stop(host);
    },
    'swap two directories, and back': async () => {
      const [first, second] = members;
      for (const pauseMs of [3000, 0]) {
        await Promise.all([stop(first), stop(second)]);
        [first.dir, second.dir] = [second.dir, first.dir];
        for (const host of [first, second]) start(host);
        await delay(pauseMs);
      }
      await allIsWell();
    },
    'restore a backup into one member': async () => {
      await allIsWell();
      const host = pick(members);
      rmSync(join(home, 'backup'), { recursive: true, force: true });
      await succeeds('backup', 'backup', '--data-dir', host.dir);
      await stop(host, 'SIGKILL');
      rmSync(host.dir, { recursive: true });
      await succeeds('restore', 'backup', '--data-dir', host.dir);
      start(host);
      await retired(host);
      await joinEmpty(host);
    },
    'recover one node, and start the others again': async () => {
      // With nothing under way the survivor has all that was acked, so nothing may be lost.
      apps.isPaused = true;
      await until('the apps rest', () => apps.underWay === 0);
      await allIsWell();
      await until('no replica lacks an entry', async () => {
        const { logs } = await (await get(members[0], '/cluster')).json();
        return logs.every(({ replicas }) => replicas.every(({ behind }) => behind === 0));
      });
      const [survivor, ...others] = members;
      await Promise.all(members.map((host) => stop(host, 'SIGKILL')));
      await succeeds('recover', '--data-dir', survivor.dir, '--accept-loss');
      start(survivor);
      await ready(survivor);
      for (const host of others) start(host);
      for (const host of others) await retired(host);
      apps.isPaused = false;
      for (const host of others) await joinEmpty(host);
    },
  };
}

/** `random` returns numbers from 0 to below 1. Resolves with the exit code. */
export async function runOperator({ minutes, keep }, random) {
  const pick = (list) => list[Math.floor(random() * list.length)];
  let [passed, failed] = [0, 0];
  process.on('exit', () => {
    for (const host of hosts) host.process?.kill('SIGKILL');
    if (!keep && failed === 0) rmSync(home, { recursive: true, force: true, maxRetries: 5 });
  });
  writeFileSync(secret, '5e'.repeat(32));
  for (let i = 0; i < HOSTS; i++) {
    const address = `127.0.0.1:${FIRST_PORT + i}`;
    hosts.push({ name: `n${i + 1}`, address, dir: join(home, `n${i + 1}`), process: null });
  }
  members = hosts.slice(0, 3);
  for (const host of members) start(host);
  for (const host of members) await ready(host);
  const apps = runApps(pick);
  const steps = stepsOf(pick, apps);
  /** No step comes again before all others have come. */
  let due = [];
  const endMs = performance.now() + Number(minutes) * 60_000;
  // Every step runs at least once, even if that takes longer than `minutes`.
  while ((passed < Object.keys(steps).length || performance.now() < endMs) && failed === 0) {
    if (due.length === 0) due = Object.keys(steps);
    const [name] = due.splice(due.indexOf(pick(due)), 1);
    try {
      await steps[name]();
      await checkRecords();
      passed++;
      console.log(`ok   ${name}; ${acked.size} records were acked`);
    } catch (error) {
      failed++;
      console.log(`FAIL ${name}: ${error.message}; see ${home}`);
    }
  }
  apps.isOver = true;
  await apps.ended;
  if (acked.size === 0) failed++;
  console.log(`${passed} passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}
