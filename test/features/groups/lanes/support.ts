// A simulated node with a group that has fairness settings.
import { NONE } from '../../../../src/wire/limits.ts';
import { JOB_STATUS } from '../../../../src/wire/operations/outcomes.ts';
import { World } from '../../../replica/support.ts';
import { Operator } from '../operator.ts';
import { ok, textOf, Worker } from '../support.ts';

export class Queue {
  static async start(settings, values = [], { group = 'mail', ...options } = {}) {
    const queue = new Queue();
    queue.group = group;
    await queue.#attach(await World.start(options));
    ok(await queue.worker.client.createLog('jobs'));
    await queue.operator.do('create', settings);
    await queue.produce(values);
    return queue;
  }

  async #attach(world) {
    this.world = world;
    this.worker = await Worker.of(world, {}, { group: this.group });
    this.operator = new Operator(world, { group: this.group });
  }

  async produce(values) {
    for (let at = 0; at < values.length; at += 5_000)
      await this.worker.produce(...values.slice(at, at + 5_000));
  }

  /** A restart loads a snapshot, and a crash replays the log. */
  async restart(how = 'restart') {
    await this.#attach(await this.world[how]());
  }

  async claimTexts(count, fields) {
    return (await this.worker.claim(count, fields)).map(textOf);
  }

  /** Claims until a response is empty. One claim may end early, at a record that is not in memory. */
  async claimAll() {
    const records = await this.worker.claim(100);
    return records.length === 0 ? [] : [...records, ...(await this.claimAll())];
  }

  describe() {
    return this.operator.do('describe');
  }

  async outcomeOf(offset) {
    const logs = this.world.service.open({ name: 'ops', mechanism: 'local', admin: true });
    const status = logs.invoke(JOB_STATUS, {
      log: 'jobs',
      group: this.group,
      offset,
      letterOffset: NONE,
      waitMs: 0,
    });
    await this.world.settle();
    logs.end();
    return (await status).outcome;
  }
}
