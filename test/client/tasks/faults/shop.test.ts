// One queue with limits, hooks and debounce in both languages, through kills and failovers, beside release 0.10.
import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { splitDeadHeaders } from '../../../../src/wire/dead-letter.ts';
import { encodeJobId } from '../../../../src/wire/groups/job-id.ts';
import { Browser, hasBrowser } from '../../../page/browser.ts';
import { buildRelease, hasHistory, NO_HISTORY, RELEASES } from '../../../releases/builds.mjs';
import { withClient } from '../../../support/clients.ts';
import { TestCluster } from '../../../support/cluster.ts';
import {
  BUILT,
  exitOf,
  serve,
  skipUnless,
  skipUnlessInstalled,
  spawnSidelog,
  temporaryFolder,
  until,
} from '../../../support/sidecar.ts';
import { drain, failureOf, openQueue, stopAll } from '../queues.ts';

const test = suite('client/tasks/faults/shop');
test.after.each(stopAll);

const FOLDER = 'test/client/tasks/faults';
const ROUNDS = 6;
const oldProgram = () =>
  `${buildRelease(RELEASES.find(({ version }) => version === '0.10.0').commit)}/dist/sidelog.cjs`;

class Shop {
  readonly file = `${temporaryFolder()}/events`;
  readonly workers = new Map();
  isOpen = true;
  readonly #env;

  constructor(addresses: string[]) {
    this.#env = {
      SIDELOG_TO: addresses.join(),
      PYTHONPATH: 'clients/python',
      PYTHONPYCACHEPREFIX: 'build/pycache',
    };
    writeFileSync(this.file, '');
  }

  spawn(library: string, role: string) {
    const program =
      library === 'python'
        ? ['python3', `${FOLDER}/shop.py`]
        : [process.execPath, `${FOLDER}/shop.mjs`, library];
    const child = spawnSidelog([this.file, role], { program, env: this.#env });
    child.stderr.resume();
    return child;
  }

  /** Restarts the worker whenever it ends. */
  async supervise(library: string, role = 'worker') {
    while (this.isOpen) {
      this.workers.set(library, this.spawn(library, role));
      await exitOf(this.workers.get(library));
    }
  }

  events(type: string) {
    const lines = readFileSync(this.file, 'utf8').split('\n').slice(0, -1);
    return lines.map((line) => JSON.parse(line)).filter((event) => event.type === type);
  }
}

async function disturb(cluster: TestCluster, shop: Shop, queue, client) {
  const [mail, exporting, index] = ['mail', 'export', 'index'].map((name) => queue.task(name, () => {}));
  const exports = [];
  for (let round = 0; round < ROUNDS; round++) {
    exports.push(await exporting.enqueue());
    await mail.enqueueMany(['none', 'error', 'hang', ...(round === 1 ? ['crash'] : [])]);
    await index.enqueue({ round }, { debounce: { key: 'one long burst', ms: 3_600_000 } });
    await sleep(2000);
    [...shop.workers.values()][round % 3].kill('SIGKILL');
    await client.groups.retryDead('shop', 'tasks', { limit: 1 });
    await client.groups.discardDead('shop', 'tasks', { limit: 1 });
    if (round % 2 === 1) continue;
    // Each node fails once, so the queue, its schedule log and its dead-letter log all lose a leader.
    const node = cluster.nodes[round / 2];
    await node.end('SIGKILL');
    await sleep(2500);
    await node.start();
  }
  return exports;
}

async function deadIds(client): Promise<string[]> {
  const { logUid } = await client.logs.describe('shop');
  const { records } = await client.fetch('shop.tasks.dead', { from: 'earliest', linearizable: true });
  return records.map(({ headers }) =>
    encodeJobId({ kind: 'appended', logUid, offset: Number(splitDeadHeaders(headers).facts.offset) }),
  );
}

test('a job starts after the last edit of each key, and each death is reported', async () => {
  if (!skipUnless(hasHistory(), NO_HISTORY) || !skipUnlessInstalled('python3')) return;
  const cluster = await TestCluster.start(3);
  const shop = new Shop(cluster.addresses);
  const queue = openQueue('shop', { connection: cluster.addresses });
  await withClient({ address: cluster.addresses }, async (client) => {
    try {
      void shop.supervise(BUILT);
      await until(async () => (await client.groups.list('shop.tasks.dead').catch(() => [])).length === 2);
      void shop.supervise('python');
      void shop.supervise(oldProgram(), 'old-worker');
      const editors = [BUILT, BUILT, 'python'].map((library) => shop.spawn(library, 'editor'));
      const exports = await disturb(cluster, shop, queue, client);
      for (const editor of editors) editor.kill('SIGTERM');
      assert.equal(await Promise.all(editors.map(exitOf)), [0, 0, 0]);
      await until(async () => (await client.schedules.describe('shop')).pending === 1, 60_000);
      const { records } = await client.schedules.list('shop');
      assert.equal(JSON.parse(records[0].value), { round: ROUNDS - 1 }, 'a burst must outlast failovers');
      for (const log of ['shop', 'shop.tasks.dead'])
        await until(
          async () => (await client.groups.list(log)).every(({ backlog }) => backlog === 0),
          240_000,
        );
      for (const { id } of exports) assert.is((await queue.status(id)).state, 'done');
      check(shop, await deadIds(client));
      if (skipUnless(hasBrowser, 'there is no chromium')) await checkDashboard(cluster, queue);
    } finally {
      shop.isOpen = false;
    }
  });
});

async function checkDashboard(cluster: TestCluster, queue) {
  const browser = await Browser.start();
  try {
    await browser.open(`http://${cluster.addresses[0]}/#/shop?group=tasks&state=running`);
    await queue.task('report', () => {}).enqueue();
    await browser.sees('#job-list', / report .* 1 of at most 8 /);
    await browser.open(`http://${cluster.addresses[0]}/#/shop?group=tasks&state=finished`);
    await browser.sees('#job-list', / done /);
  } finally {
    await browser.close();
  }
}

function check(shop: Shop, deaths: string[]) {
  const [edits, runs, reports] = ['edit', 'indexed', 'dead'].map((type) => shop.events(type));
  const docs = new Set(edits.map(({ doc }) => doc));
  for (const doc of docs) {
    const count = edits.filter((edit) => edit.doc === doc).length;
    assert.ok(
      runs.some((run) => run.doc === doc && run.edits === count),
      `${doc} was not indexed after its last edit`,
    );
  }
  assert.ok(runs.length < edits.length, `${edits.length} edits ran ${runs.length} jobs`);
  for (const id of deaths) {
    const reported = reports.filter((report) => report.id === id && report.error !== '').length;
    assert.ok(
      reported >= deaths.filter((other) => other === id).length,
      `${id} was reported ${reported} times`,
    );
  }
  for (const fault of ['crash', 'error', 'hang'])
    assert.ok(
      reports.some(({ input }) => input === fault),
      fault,
    );
  console.log(
    `# ${edits.length} edits of ${docs.size} keys, ${runs.length} runs, ${deaths.length} deaths, ${reports.length} reports`,
  );
}

test('release 0.10 and active version 9 refuse debounce, and have limits and hooks', async () => {
  if (!skipUnless(hasHistory(), NO_HISTORY)) return;
  const dataDir = `${temporaryFolder()}/data`;
  for (const program of [oldProgram(), BUILT]) {
    const server = await serve({ dataDir, program: [process.execPath, program] });
    const queue = openQueue('shop', { connection: server.address });
    const deaths = [];
    const task = queue.task('mail', { maxAttempts: 1, onDead: (_, job) => deaths.push(job.id) }, () =>
      assert.unreachable(),
    );
    const error = await failureOf(task.enqueue(undefined, { debounce: { key: 'k', ms: 1 } }));
    assert.equal([error.code, /added debounce/.test(error.message)], ['UNSUPPORTED_FEATURE', true]);
    const { id } = await task.enqueue();
    await drain(queue);
    assert.equal(deaths, [id]);
    await queue.close();
    await server.end('SIGTERM');
  }
});

test.run();
