// The typed service's calls about the group `mail` of the log `jobs`, on a simulated node.
import { jobOf } from '../../../src/wire/groups/described-groups.ts';
import type { World } from '../../replica/support.ts';
import { type GroupCalls, groupCalls } from './calls.ts';

export class Operator {
  readonly #world: World;
  readonly #groups: GroupCalls;

  constructor(world: World, { name = 'ops', log = 'jobs', group = 'mail' } = {}) {
    this.#world = world;
    this.#groups = groupCalls(world.service.open({ name, mechanism: 'local', admin: true }), log, group);
  }

  /** Resolves with the result, or with the error. */
  async tryTo<Name extends keyof GroupCalls>(name: Name, ...rest: Parameters<GroupCalls[Name]>) {
    const outcome = this.#groups[name](...rest).catch((error) => error);
    await this.#world.settle();
    return outcome;
  }

  async do<Name extends keyof GroupCalls>(name: Name, ...rest: Parameters<GroupCalls[Name]>) {
    const outcome = await this.tryTo(name, ...rest);
    if (outcome instanceof Error) throw outcome;
    return outcome;
  }

  async job(offset: number) {
    return jobOf(await this.do('describeJob', { offset }));
  }

  async offsetsIn(state): Promise<number[]> {
    return (await this.do('listJobs', { state })).jobs.map(({ offset }) => offset);
  }
}
