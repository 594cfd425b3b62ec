// A queue that keeps its finished jobs, with two groups and a position, and a log with a cron. Each promotion must create them
// all, and they must skip nothing. After a planned move, they must not repeat anything before their oldest unfinished job.
import { ErrorCode } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as messages from '../../../src/wire/messages.ts';
import { LIST_CRONS, SET_CRON } from '../../../src/wire/operations/cron.ts';
import { INSPECT_GROUPS } from '../../../src/wire/operations/groups.ts';
import { Op } from '../../../src/wire/ops.ts';
import { CronHeader } from '../../../src/wire/schedules/cron.ts';
import { cronRequest } from '../../features/cron/requests.ts';
import { demand } from '../core/failure.ts';
import type { Stage } from '../delivery/stage.ts';
import { invoke } from '../mirrors/requests.ts';
import { createGroup, MAX_ATTEMPTS, put, work } from './clients.ts';
import { valuesOf, Writer } from './records.ts';
import type { Site } from './site.ts';

export const TASKS = 'tasks';
export const TICKS = 'ticks';
const GROUPS = ['fast', 'slow'] as const;
const POSITION = 'billing';
const CRON_MS = 1_000;

export class Readers {
  readonly #stage: Stage;
  #site: Site;
  #writer: Writer;
  /** The values of the current site's queue, and the offset of the first one. */
  #inherited: readonly string[] = [];
  #start = 0;
  /** The values that each reader may have finished at the current site. */
  #done = newDone();

  constructor(stage: Stage, hub: Site) {
    this.#stage = stage;
    this.#site = hub;
    this.#writer = new Writer(hub, TASKS);
  }

  /** The end of the current site's queue. */
  get end(): number {
    return this.#writer.end;
  }

  /** The hub trims its first jobs, so that its offsets differ from those of its mirrors. */
  async create(): Promise<void> {
    const site = this.#site;
    for (const log of [TASKS, TICKS]) await site.app.create(log);
    await this.#writer.append(this.#stage.prng.between(1, 9));
    await this.#writer.trim();
    this.#start = this.end;
    this.#writer = new Writer(site, TASKS, this.end);
    for (const group of GROUPS) await createGroup(site, TASKS, group);
    await put(site, TASKS, POSITION, this.#start);
    await invoke(site.app, SET_CRON, { ...cronRequest({ name: 'tick', everyMs: CRON_MS }), log: TICKS });
  }

  async step(): Promise<void> {
    const [site, { prng }] = [this.#site, this.#stage];
    await this.#writer.append(prng.between(1, 3));
    await work(site, TASKS, 'fast', 50, this.#done.fast);
    if (prng.chance(0.3)) await work(site, TASKS, 'slow', prng.pick([1, 2]), this.#done.slow);
    if (!prng.chance(0.5)) return;
    const values = [...this.#inherited, ...this.#writer.values];
    const count = prng.between(this.#done[POSITION].size, values.length);
    for (const value of values.slice(0, count)) this.#done[POSITION].add(value);
    await put(site, TASKS, POSITION, this.#start + count);
  }

  /** Checks a promoted site, at which the clients then continue. `isPlanned` says that it was current five seconds before. */
  async moveTo(site: Site, isPlanned: boolean): Promise<void> {
    const values = await valuesOf(this.#stage, site, TASKS);
    const before = isPlanned ? await offsetsAt(this.#site) : null;
    const done = newDone();
    for (const [name, offset] of await offsetsAt(site)) {
      const passed = values.slice(0, offset);
      const skipped = passed.filter((value) => !this.#done[name].has(value));
      demand(skipped.length === 0, 'readers', () => `${name} skips ${skipped} at ${site.name}`);
      const expected = before === null ? offset : before.get(name)! - this.#start;
      demand(
        offset === expected,
        'readers',
        () => `${name} is at ${offset} at ${site.name}, not at ${expected}`,
      );
      done[name] = new Set(passed);
    }
    [this.#site, this.#inherited, this.#start, this.#done] = [site, values, 0, done];
    this.#writer = new Writer(site, TASKS, values.length);
    await checkCron(site);
  }
}

/** Each run must account for the due times since the previous one, and so must the cron's next due time. */
async function checkCron({ app, name }: Site): Promise<void> {
  const { crons } = await invoke(app, LIST_CRONS, { log: TICKS, flags: 0, name: '', after: '' });
  demand(crons[0]?.everyMs === CRON_MS, 'crons', () => `${name} lacks the cron`);
  let latest: number | null = null;
  const requireNoGap = (due: number): void =>
    demand(
      due <= (latest ?? due) + CRON_MS,
      'crons',
      () => `${name} has no run between ${latest} and ${due}`,
    );
  for (const { headers } of await app.readAll(TICKS)) {
    const number = (key: string): number => Number(headers.find(([other]) => other === key)?.[1] ?? 0);
    requireNoGap(number(CronHeader.DUE) - number(CronHeader.MISSED) * CRON_MS);
    latest = Math.max(latest ?? 0, number(CronHeader.DUE));
  }
  requireNoGap(crons[0].nextDue);
}

type ReaderName = (typeof GROUPS)[number] | typeof POSITION;

function newDone(): Record<ReaderName, Set<string>> {
  return { fast: new Set(), slow: new Set(), [POSITION]: new Set() };
}

async function offsetsAt({ app, name: site }: Site): Promise<Map<ReaderName, number>> {
  const { groups } = await invoke(app, INSPECT_GROUPS, { log: TASKS, group: '' });
  const offsets = new Map<ReaderName, number>();
  for (const name of GROUPS) {
    const group = groups.find((one) => one.group === name);
    demand(
      group?.maxAttempts === MAX_ATTEMPTS,
      'readers',
      () => `${site} lacks the group ${name} or its settings`,
    );
    offsets.set(name, group.lowestOffset);
  }
  // This request goes to the leader, and changes nothing, because no position has the expected offset.
  const request = { log: TASKS, name: POSITION, offset: 0, expected: Number.MAX_SAFE_INTEGER };
  const { putPositionRequest, putPositionResponse } = messages;
  const refused = await app.insist(Op.PUT_POSITION, putPositionRequest, request, putPositionResponse, [
    ErrorCode.POSITION_MISMATCH,
  ]);
  const offset = refused.ok ? NONE : (refused.error.detail.nextOffset ?? NONE);
  demand(offset !== NONE, 'readers', () => `${site} lacks the position`);
  return offsets.set(POSITION, offset);
}
