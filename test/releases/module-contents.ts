// Origin cursors, groups and forwards in the middle of their work: left so by a release, and carried on by this
// build. One forward feeds another log of the same nodes, and one an HTTP endpoint in this process.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import * as assert from 'uvu/assert';
import { readValues } from '../support/clients.ts';
import { until } from '../support/sidecar.ts';
import { current, withClient } from './release.ts';

const WAIT_MS = 60_000;

const records = (...values) => values.map((value) => ({ key: value, value }));
const sent = (client, forward) => client.forwards.wait(forward, { timeoutMs: WAIT_MS });

/** Claims the next record, and settles it. Returns its value and attempt. */
async function work(client, log, settlement = {}) {
  const [job] = await client.claim(log, 'mail', { maxWaitMs: 10_000 });
  await client.settle(log, 'mail', { token: job.token, ...settlement });
  return { value: String(job.record.value), attempt: job.attempt };
}

export class ModuleContents {
  /** Those that `useOnce` writes to. */
  busyLogs = ['relay', 'inbox'];
  /** Settings of every node. */
  flags;
  #addresses;
  /** What the forward `relay` was given. */
  #relayed = [];
  /** What the endpoint was sent. It refuses `bad…` for good, and `stuck` while it is down. */
  #requests = [];
  #isDown = true;

  /** `history` continues what another process has written. */
  static async prepare(addresses, history = { relayed: [], requests: [] }) {
    const contents = new ModuleContents();
    contents.#relayed = history.relayed;
    contents.#requests = history.requests;
    const endpoint = createServer(async (request, response) => {
      const body = await text(request).catch(() => '');
      response.writeHead(contents.#answer(body, request.headers), { connection: 'close' }).end();
    });
    await once(endpoint.listen(0, '127.0.0.1').unref(), 'listening');
    contents.#addresses = addresses;
    contents.flags = [
      ...['--forward', `relay=sidelog://${addresses.join(',')}/inbox`],
      ...['--forward', `hooks=http://127.0.0.1:${endpoint.address().port}/`],
    ];
    return contents;
  }

  get history() {
    return { relayed: this.#relayed, requests: this.#requests };
  }

  #answer(body, headers) {
    this.#requests.push({ body, key: headers['idempotency-key'] });
    if (body.startsWith('bad')) return 400;
    return body === 'stuck' && this.#isDown ? 503 : 204;
  }

  write(release) {
    return withClient(release, this.#addresses, async (client) => {
      await client.logs.create('inbox');
      await client.groups.create('inbox', 'mail', { from: 'earliest' });
      await until(async () => (await client.forwards.list()).filter(isSetUp).length === 2, WAIT_MS);
      await this.useOnce(client);

      await client.produce('hooks', records('good', 'bad 1', 'stuck'));
      await until(() => this.#requests.some(({ body }) => body === 'stuck'), WAIT_MS);

      await client.logs.create('tasks');
      await client.groups.create('tasks', 'mail', { from: 'earliest', byKey: true, maxAttempts: 2 });
      const cursor = { origin: 'bank', expected: null, next: 4 };
      await client.origins.append('tasks', records('done', 'dead', 'failed', 'waiting'), cursor);
      await work(client, 'tasks');
      await work(client, 'tasks', { action: 'dead', error: 'no such user' });
      await until(async () => (await client.groups.describe('tasks', 'mail')).dead === 1, WAIT_MS);
      await work(client, 'tasks', { action: 'again', delayMs: 0, error: 'busy' });
    });
  }

  /** One record goes through a forward, a cursor and a group. */
  async useOnce(client) {
    const value = `relayed ${this.#relayed.length}`;
    this.#relayed.push(value);
    await client.producer('relay', { name: 'app' }).send({ value });
    await sent(client, 'relay');
    assert.is((await work(client, 'inbox')).value, value);
  }

  /** Finishes what the release has left open, and makes new dead letters. A restore gives new log_uids. */
  async carryOn({ isRestored = false } = {}) {
    await withClient(current, this.#addresses, async (client) => {
      await this.useOnce(client);
      await this.#finishGroup(client);
      this.#isDown = false;
      await client.produce('hooks', records('bad 2'));
      await sent(client, 'hooks');
    });
    const keysOf = (wanted) => this.#requests.filter(({ body }) => body === wanted).map(({ key }) => key);
    assert.is(keysOf('good').length, 1, 'what was delivered is not sent again');
    if (!isRestored) assert.is(new Set(keysOf('stuck')).size, 1, 'a repeat has the key of the first attempt');
    await this.checkFinished(current);
  }

  async #finishGroup(client) {
    assert.is((await client.origins.get('tasks', 'bank')).next, 4);
    const jobs = [await work(client, 'tasks'), await work(client, 'tasks')];
    assert.equal(jobs.map(({ value, attempt }) => `${value} ${attempt}`).sort(), ['failed 2', 'waiting 1']);
    await client.origins.append('tasks', records('new'), { origin: 'bank', expected: 4, next: 5 });
    await work(client, 'tasks', { action: 'dead', error: 'no such user' });
    await until(async () => (await client.groups.describe('tasks', 'mail')).dead === 2, WAIT_MS);
  }

  /** What `carryOn` has left, as a build finds it. */
  checkFinished(build) {
    return withClient(build, this.#addresses, async (client) => {
      const { done, dead, backlog, byKey } = await client.groups.describe('tasks', 'mail');
      assert.equal({ done, dead, backlog, byKey }, { done: 3, dead: 2, backlog: 0, byKey: true });
      assert.equal(await readValues(client, 'tasks.mail.dead'), ['dead', 'new']);
      assert.is((await client.origins.get('tasks', 'bank')).next, 5);
      await until(async () => (await client.forwards.list()).filter(isSetUp).length === 2, WAIT_MS);
      const hooks = await sent(client, 'hooks');
      assert.equal([hooks.sent, hooks.dead, hooks.lost], [2, 2, 0]);
      assert.equal(await readValues(client, 'hooks.dead'), ['bad 1', 'bad 2']);
      assert.equal(await readValues(client, 'inbox'), this.#relayed);
    });
  }
}

function isSetUp({ state }) {
  return ['idle', 'sending', 'retrying'].includes(state);
}
