// Damages the segments of one log on a simulated node, and applies the remedies.
import { acceptLossOf, findLogs } from '../../../src/node/offline.ts';
import { World } from '../../replica/support.ts';
import { Fault } from '../../sim/damage/faults.ts';
import { storedLogs } from '../../sim/remedies/stored-log.ts';
import type { Site } from './edge.ts';

/** The node is stopped for each change of its files. `Edge.crash` starts the forwards again. */
export class SiteDamage {
  readonly #site: Site;
  readonly #log: string;
  #fault: Fault | null = null;
  /** Each startup needs its own seed, or the node would generate the same ids again. */
  #seed = 1_000;

  constructor(site: Site, log: string) {
    this.#site = site;
    this.#log = log;
  }

  get replica() {
    return this.#site.world.node.directory.find(this.#log).here.replica;
  }

  /** The next entry starts a new segment. */
  roll(): void {
    this.replica.log.completeSegment();
  }

  removeSegment(at: number): Promise<void> {
    return this.#whileStopped(() => this.#remove(at));
  }

  putBack(): Promise<void> {
    return this.#whileStopped(() => this.#fault!.undo(this.#site.world.disk));
  }

  acceptLoss(): Promise<string> {
    return this.#whileStopped(() => this.#accept());
  }

  /** Removes a segment, accepts its loss, and resolves with the announcement. */
  loseSegment(at: number, { withSnapshots = false } = {}): Promise<string> {
    return this.#whileStopped(() => {
      this.#remove(at, withSnapshots);
      return this.#accept();
    });
  }

  #remove(at: number, withSnapshots = false): void {
    const { disk } = this.#site.world;
    const { segments, snapshots } = storedLogs(disk).find(({ name }) => name === this.#log)!;
    this.#fault = new Fault('absent', 'segment', segments.at(at)!, 0);
    this.#fault.apply(disk);
    for (const path of withSnapshots ? snapshots : []) new Fault('absent', 'snapshot', path, 0).apply(disk);
  }

  async #accept(): Promise<string> {
    const { disk } = this.#site.world;
    const lines: string[] = [];
    for (const found of await findLogs(disk))
      lines.push(...(await acceptLossOf(found, disk, async () => {})));
    return lines.join('\n');
  }

  async #whileStopped<T>(change: () => T | Promise<T>): Promise<T> {
    const { world } = this.#site;
    const { disk, clock } = world;
    await world.stop();
    const result = await change();
    this.#site.world = await World.start({
      ...world.config,
      disk,
      clock,
      seed: this.#seed++,
      createDefault: false,
    });
    return result;
  }
}
