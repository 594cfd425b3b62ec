// A mirror of a plain log or a table at the hub. It must stay read-only, and continue without a gap or a duplicate.
import { mirrorStatus } from '../../../../src/features/mirrors/status.ts';
import type { MirrorSettings } from '../../../../src/features/mirrors/task.ts';
import { COPIED_POSITIONS, MIRROR, MIRROR_ID } from '../../../../src/replica/modules/mirror.ts';
import { MIRROR_HISTORY } from '../../../../src/replica/modules/mirror-history.ts';
import type { AnyModule } from '../../../../src/replica/modules/module.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import { HubLink } from '../../mirrors/link.ts';
import type { SimNode } from '../../node/sim-node.ts';
import type { Recorder } from '../recorder.ts';
import { alter, append, create, latestValue, outcomeOf, readAll, readValues } from '../requests.ts';
import type { RemedySite } from '../site.ts';
import type { Branch, Workload } from '../workload.ts';
import { TABLE_KEYS } from './tables.ts';

const POSITION = 'reader';

export class MirrorWorkload implements Workload {
  readonly log: string;
  readonly modules: readonly AnyModule[];
  readonly #isTable: boolean;
  readonly #values: string[] = [];

  constructor(log: string, isTable: boolean) {
    this.log = log;
    this.modules = [MIRROR, MIRROR_HISTORY, MIRROR_ID, ...(isTable ? [] : [COPIED_POSITIONS])];
    this.#isTable = isTable;
  }

  mirrorOn(site: RemedySite, node: SimNode): MirrorSettings {
    const { log } = this;
    const watcher = { isCut: () => !site.isHubReachable, reported: () => {} };
    const upstream = new HubLink(site, { nodes: [site.hub.node] }, node.process!, watcher);
    return {
      log,
      sourceLog: log,
      url: `sidelog://hub/${log}`,
      upstream,
      followsReplaced: false,
      position: 'shop',
      copiesPositions: !this.#isTable,
    };
  }

  async build(recorder: Recorder): Promise<void> {
    const { site, prng } = recorder;
    const { log } = this;
    const write = (): Promise<unknown> => {
      const value = this.#values.length > 0 && prng.chance(0.2) ? null : recorder.newValue();
      if (value !== null) this.#values.push(value);
      return recorder.track(() => append(site.hub, log, { key: prng.pick(TABLE_KEYS), value }));
    };
    await create(site.hub, log);
    if (this.#isTable) await alter(site.hub, log, { compact: true, retainMs: 3_600_000 });
    await site.hub.call((logs) => logs.putPosition({ log }, POSITION, 0, NONE));
    await site.until('the mirror creates its log', () => site.logNames().includes(log));
    await this.#copy(site, '<first>');
    await recorder.shuffle(10, 25, [write]);
    await recorder.track(() => this.#copy(site, '<last>'));
  }

  async resume({ site, client, loss, facts }: Branch): Promise<void> {
    await this.#copy(site, '<resumed>');
    await site.until('the mirror finishes its load', () =>
      site
        .replicasOf(this.log)
        .every(({ state }) => (state.modules.of(MIRROR).current?.loadEnd ?? NONE) === NONE),
    );
    const records = await readAll(client, this.log);
    // The source still has every key, so a table must lose none.
    for (const key of this.#isTable ? TABLE_KEYS : []) facts.add(key, latestValue(records, key));
    for (const value of this.#isTable ? [] : this.#values) {
      const count = records.filter((record) => String(record.value) === value).length;
      facts.add(`the count of ${value}`, count, {
        records: count === 0 && loss.hasRecord(value),
        mirror: count === 2 && loss.hitsModule(MIRROR),
      });
    }
  }

  async probe({ site, client, facts }: Branch, value: string): Promise<void> {
    facts.add(
      `a local append of ${value}`,
      await outcomeOf(append(client, this.log, { key: 'local', value })),
    );
    await this.#copy(site, value);
  }

  /** Appends a record at the hub, and waits until the mirror has it and the hub's position. */
  async #copy(site: RemedySite, value: string): Promise<void> {
    const { log } = this;
    const { client, hub, nodes } = site;
    await append(hub, log, { key: 'probe', value });
    const problems = (): string[] =>
      nodes
        .flatMap((node) => mirrorStatus(node.node!, site.engines.get(node)!.mirrors))
        .flatMap((row) => (row.log === log ? `${row.state}: ${row.lastError}` : []));
    await site.until(
      () => `the mirror copies ${value} (${problems()})`,
      async () => (await readValues(client, log)).includes(value),
    );
    if (this.#isTable) return;
    await site.until('the mirror copies a position', async () =>
      (await client.call((logs) => logs.positions({ log }))).some(({ name }) => name === POSITION),
    );
  }
}
