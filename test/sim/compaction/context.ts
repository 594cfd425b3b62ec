// What the clients, faults and checks of a simulation run with a compacted log share.
import type { LogReplica } from '../../../src/replica/replica.ts';
import { App } from '../delivery/app.ts';
import { Installation, type Stage } from '../delivery/stage.ts';
import type { SimNode } from '../node/sim-node.ts';
import { Model } from './model.ts';
import { Observer } from './observer.ts';
import { drawPlan, LOG, type Plan } from './plan.ts';

const HOT_KEY_COUNT = 3;

export class Context {
  readonly stage: Stage;
  readonly plan: Plan;
  readonly site: Installation;
  readonly observer: Observer;
  /** The loops that `repeat` has started. */
  readonly loops: Promise<void>[] = [];
  isFaulty = true;
  /** Whether ENABLE_COMPACTION has been acknowledged. */
  isCompacted = false;
  readonly #model = new Model();

  constructor(stage: Stage, seed: number) {
    this.stage = stage;
    this.plan = drawPlan(seed, stage.prng.fork());
    const { nodeCount, hasClockFaults } = this.plan;
    this.site = new Installation(stage, 'n', nodeCount, hasClockFaults ? [] : ['clockJump']);
    this.observer = new Observer(stage, this.#model);
  }

  /** Returns the model, including the entries that a node has replayed at its startup. */
  get model(): Model {
    for (const node of this.site.nodes) {
      const replica = replicaOn(node);
      if (replica !== null) this.observer.catchUp(replica);
    }
    return this.#model;
  }

  newApp(name: string): App {
    return new App(this.stage, name, this.site.nodes);
  }

  drawKey(hotChance: number): string {
    const { prng } = this.stage;
    const { keys } = this.plan;
    return keys[prng.next(prng.chance(hotChance) ? HOT_KEY_COUNT : keys.length)]!;
  }

  /** Repeats a step, with random pauses, until the faults end. */
  repeat(pauseMsMax: number, step: () => unknown): void {
    const { stage } = this;
    const loop = async (): Promise<void> => {
      await stage.sleep(stage.prng.between(1, pauseMsMax));
      for (; this.isFaulty; await stage.sleep(stage.prng.between(1, pauseMsMax))) await step();
    };
    this.loops.push(loop().catch((error: unknown) => stage.failed(error)));
  }

  /** Traces an event, and counts it in the simulator's summary. */
  note(event: string): void {
    this.stage.counters.ended(event, 0);
    this.stage.say(`compaction: ${event}`);
  }
}

/** Returns the node's replica of the log, if it has one that is open. */
export function replicaOn(node: SimNode): LogReplica | null {
  return node.node?.directory.find(LOG)?.here?.replica ?? null;
}
