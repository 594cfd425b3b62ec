// The loads of jobs, with workers of both releases. See logs.ts for the form.
import { resolve } from 'node:path';
import * as assert from 'uvu/assert';
import { readValues } from '../../support/clients.ts';
import { until } from '../../support/sidecar.ts';
import { numbers, WAIT_MS } from './loops.ts';

export const forwardFlags = (addresses) => ['--forward', `relay=sidelog://${addresses.join(',')}/inbox`];

const isBad = (value) => Number(value) % 10 === 9;

/** A forward fills `inbox`, and both libraries work on it. Some jobs fail once, some snooze, and some die. */
export async function forwardedJobs({ loops, clients, builds }) {
  await clients.old.logs.create('inbox');
  await clients.old.groups.create('inbox', 'mail', { from: 'earliest', delayMs: 10, maxAttempts: 50 });
  const producer = clients.old.producer('relay', { name: 'app', deliveryTimeoutMs: WAIT_MS });
  const sent = loops.repeat('the forwarded log', (i) => producer.send({ value: String(i) }));

  const done = new Set();
  const snoozed = new Set();
  const stop = new AbortController();
  for (const [name, client] of Object.entries(clients)) {
    const { JobError } = builds[name].library;
    let runs = 0;
    const handle = async (record, { attempt }) => {
      const value = String(record.value);
      runs++;
      if (isBad(value)) throw new JobError('no such user', { action: 'dead' });
      if (value.endsWith('3') && attempt === 1) throw new Error('busy');
      if (value.endsWith('5') && !snoozed.has(value)) {
        snoozed.add(value);
        throw new JobError('not approved', { action: 'snooze', delayMs: 500 });
      }
      done.add(value);
    };
    const options = { parallel: 2, signal: stop.signal, onError() {} };
    loops.background(`the ${name} worker`, client.work('inbox', 'mail', handle, options));
    loops.watch(`the ${name} worker`, () => runs);
  }

  return async (client) => {
    const all = numbers(sent.count);
    const [good, bad] = [all.filter((value) => !isBad(value)), all.filter(isBad)];
    const group = await until(async () => {
      const described = await client.groups.describe('inbox', 'mail');
      return described.done + described.dead >= all.length && described;
    }, WAIT_MS);
    stop.abort();
    assert.equal(await readValues(client, 'inbox'), all);
    assert.equal([group.done, group.dead, group.backlog], [good.length, bad.length, 0]);
    assert.equal([...done].sort(), good.sort());
    assert.equal((await readValues(client, 'inbox.mail.dead')).sort(), bad.sort());
  };
}

/** Four processes, of both releases and both languages, enqueue and run the tasks of one queue. */
export class TaskWorkers {
  #apps;
  #address;
  #workers = [];
  #senders = [];
  #interrupted = [];
  #orders = 0;

  constructor(apps, addresses) {
    this.#apps = apps;
    this.#address = addresses;
  }

  async start({ loops, builds }) {
    for (const [name, build] of Object.entries(builds)) {
      for (const language of ['TypeScript', 'Python']) {
        const root = name === 'old' ? resolve(build.file, '../..') : null;
        const worker = { options: { language, root }, processes: [], finished: 0, seen: 0 };
        this.#workers.push(worker);
        this.#senders.push(await this.#apps.start({ address: this.#address }, worker.options));
        await this.#run(worker);
        loops.watch(`the ${name} ${language} worker`, () => this.#countFinished(worker));
      }
    }
    for (const [at, sender] of this.#senders.entries()) {
      const reader = this.#senders[(at + 1) % this.#senders.length];
      loops.repeat(`the task sender ${at}`, () => this.#runJob(sender, reader));
    }
    return () => this.#check();
  }

  async #run(worker) {
    const app = await this.#apps.start({ address: this.#address }, worker.options);
    worker.processes.push(app);
    app.begin('work', { parallel: 2 });
  }

  #countFinished(worker) {
    const { events } = this.#apps;
    for (; worker.seen < events.length; worker.seen++) {
      const { app, point } = events[worker.seen];
      if (point === 'after mail' && worker.processes.includes(app)) worker.finished++;
    }
    return worker.finished;
  }

  /** Enqueues a job with one library, and checks its steps, result and output with another. */
  async #runJob(sender, reader) {
    const order = this.#orders++;
    await this.#apps.checkDone(reader, { id: await sender.enqueue(order), order });
  }

  /** Pauses a job between its steps while `action` runs. Then kills its worker, so that another continues it. */
  async interruptJobDuring(action) {
    const { id, order } = await this.#apps.runUntil(this.#senders[0], this.#orders++, 'after charge');
    this.#interrupted.push({ id, order });
    const { app } = this.#apps.events.find(
      (event) => event.order === order && event.point === 'after charge',
    );
    await action();
    await app.kill();
    await this.#run(this.#workers.find(({ processes }) => processes.includes(app)));
  }

  async #check() {
    const [reader] = this.#senders;
    await Promise.all(this.#interrupted.map((job) => this.#apps.checkDone(reader, job)));
    for (let order = 0; order < this.#orders; order++) {
      assert.is(new Set(this.#apps.valuesAt(order, 'start')).size, 1, `order ${order} must have one job`);
      this.#apps.checkSteps(order);
    }
  }
}
