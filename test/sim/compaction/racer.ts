// A client that writes and reads the keys that a pass is about to copy. It acts whenever a leader changes the state
// of compaction, which a leader does before each pass and at each trim.
import { ModuleWrites } from '../../../src/replica/modules/writes.ts';
import { ProtocolError } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { ADMIN } from '../delivery/stage.ts';
import type { SimNode } from '../node/sim-node.ts';
import { type Context, replicaOn } from './context.ts';
import { KeyReader } from './key-reader.ts';
import { CONSTANT_KEY, LOG } from './plan.ts';
import { batchOf, Writer } from './writers.ts';

export class Racer {
  readonly #context: Context;
  readonly #writer: Writer;
  readonly #reader: KeyReader;

  constructor(context: Context) {
    this.#context = context;
    this.#writer = new Writer(context, 'racer');
    this.#reader = new KeyReader(context, context.newApp('racing-reader'));
  }

  /** Returns a function that ends the races. */
  install(): () => void {
    const { prototype } = ModuleWrites;
    const { stage } = prototype;
    const racer = this;
    prototype.stage = function (module, change) {
      stage.call(this, module, change);
      const leader = racer.#context.site.nodes.find((node) => replicaOn(node)?.modules === this);
      if (leader !== undefined) racer.#race(leader);
    };
    return () => void Object.assign(prototype, { stage });
  }

  #race(leader: SimNode): void {
    const context = this.#context;
    const { stage } = context;
    const { prng } = stage;
    const live = context.model.tableAt().filter(({ write }) => write.key !== CONSTANT_KEY);
    if (!context.isFaulty || live.length === 0) return;
    const oldest = live.sort((a, b) => a.offset - b.offset).slice(0, 6);
    const drawKey = (): string => prng.pick(oldest).write.key!;
    const failed = (error: unknown): void => stage.failed(error);
    const delayUs = prng.next(prng.pick([3, 3, 300, 20_000]));
    leader.process?.later(delayUs, () => void this.#appendAt(leader, drawKey()).catch(failed));
    for (let i = 0; i < 2; i++) context.loops.push(this.#reader.readAnyhow(drawKey()).catch(failed));
  }

  /** The request skips the network, which is slower than a pass whose records are in memory. */
  async #appendAt({ service, stopping }: SimNode, key: string): Promise<void> {
    if (service === null || stopping) return;
    const logs = service.open(ADMIN);
    const batch = batchOf([this.#writer.draw(key)]);
    try {
      await logs.append({ log: LOG }, { batch, note: NO_NOTE, expectedOffset: NONE });
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
    } finally {
      logs.end();
    }
  }
}
