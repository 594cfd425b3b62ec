// A drop-read queue at the hub, with a group whose worker is slow, and a reader with a position that is always ahead.
import { DropRead } from '../../../src/wire/budget.ts';
import * as groups from '../../../src/wire/groups/groups.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as messages from '../../../src/wire/messages.ts';
import { SET_BUDGET } from '../../../src/wire/operations/budget.ts';
import { SOURCE_READERS } from '../../../src/wire/operations/mirrors.ts';
import { From, Op } from '../../../src/wire/ops.ts';
import { demand } from '../core/failure.ts';
import type { Stage } from '../delivery/stage.ts';
import { invoke } from '../mirrors/requests.ts';
import { valuesOf, Writer } from './records.ts';
import type { Site } from './site.ts';

export const JOBS = 'jobs';
const GROUP = 'ship';

export class Jobs {
  readonly #stage: Stage;
  readonly #hub: Site;
  readonly #writer: Writer;
  /** The jobs that the hub's worker may have finished. */
  readonly #done = new Set<string>();

  constructor(stage: Stage, hub: Site) {
    this.#stage = stage;
    this.#hub = hub;
    this.#writer = new Writer(hub, JOBS);
  }

  async create(): Promise<void> {
    const hub = this.#hub;
    await hub.app.create(JOBS);
    await createGroup(hub);
    for (const name of ['audit', 'standby']) await put(hub, name, 0);
    await invoke(hub.app, SET_BUDGET, { log: JOBS, budgetBytes: NONE, dropRead: DropRead.ON });
  }

  async step(): Promise<void> {
    const { prng } = this.#stage;
    await this.#writer.append(prng.between(1, 3));
    await put(this.#hub, 'audit', this.#writer.end);
    if (prng.chance(0.3)) await work(this.#hub, prng.pick([1, 50]), this.#done);
  }

  /** Checks a promoted standby that has mirrored `count` jobs, and takes the operator's steps. */
  async takeOver(site: Site, count: number): Promise<void> {
    const stage = this.#stage;
    // The reader continues first, which must not delete a job.
    await put(site, 'audit', count);
    await stage.sleep(2000);
    const unfinished = this.#writer.values.slice(0, count).filter((value) => !this.#done.has(value));
    const kept = new Set(await valuesOf(stage, site, JOBS));
    const missing = unfinished.filter((value) => !kept.has(value));
    demand(missing.length === 0, 'jobs', () => `the promoted log lacks the unfinished jobs ${missing}`);
    await createGroup(site);
    await put(site, SOURCE_READERS, NONE);
    const done = new Set<string>();
    while ((await valuesOf(stage, site, JOBS)).length > 0) await work(site, 100, done);
    demand(
      unfinished.every((value) => done.has(value)),
      'jobs',
      () => 'the new group has skipped a job',
    );
  }
}

async function createGroup({ app }: Site): Promise<void> {
  const settings = { flags: 0, leaseMs: 1000, maxAttempts: 1000, delayMs: 5, maxDelayMs: 100, deadLog: '' };
  const request = { log: JOBS, group: GROUP, from: From.EARLIEST, value: 0, ...settings };
  await app.get(Op.CREATE_GROUP, groups.createGroupRequest, request, groups.createGroupResponse);
}

async function put({ app }: Site, name: string, offset: number): Promise<void> {
  const request = { log: JOBS, name, offset, expected: NONE };
  await app.get(Op.PUT_POSITION, messages.putPositionRequest, request, messages.putPositionResponse);
}

async function work({ app }: Site, maxRecords: number, done: Set<string>): Promise<void> {
  const names = { log: JOBS, group: GROUP };
  const claim = { ...names, maxRecords, maxBytes: 0, waitMs: 200, leaseMs: 0 };
  const { records } = await app.get(Op.CLAIM, groups.claimRequest, claim, groups.claimResponse);
  if (records.length === 0) return;
  for (const { record } of records) done.add(String(groups.contentOf(record)!.value));
  const settlements = records.map(({ token }) => ({
    token,
    action: groups.Settle.DONE,
    delayMs: NONE,
    error: '',
  }));
  await app.get(Op.SETTLE, groups.settleRequest, { ...names, settlements }, groups.outcomesResponse);
}
