// The nodes of a sequential run: requests through any of them, and the faults that happen between requests.
import { ProtocolError } from '../../../src/wire/errors.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import { ADMIN, Installation, type Stage } from '../delivery/stage.ts';
import type { SimNode } from '../node/sim-node.ts';

export const LOG = 'jobs';

export class Servers {
  readonly site: Installation;
  readonly #stage: Stage;
  #isolated: SimNode | null = null;

  constructor(stage: Stage) {
    this.#stage = stage;
    // Delays and visibility timeouts end by the wall clock, so the model needs correct clocks.
    this.site = new Installation(stage, 'n', stage.prng.pick([1, 1, 3]), ['clockJump']);
  }

  /** Changes whenever the log gets a new leader. */
  get term(): number {
    return Math.max(...this.site.nodes.map((node) => slotOf(node)?.replica?.group.term ?? 0));
  }

  /** Calls the typed service, whose claims do not depend on a connection. Retries temporary failures. */
  async call<T>(request: (logs: Logs) => Promise<T>): Promise<T> {
    const stage = this.#stage;
    for (; ; await stage.sleep(50)) {
      const node = stage.prng.pick(this.site.nodes);
      if (node === this.#isolated || !node.listening) continue;
      const logs = node.service!.open(ADMIN);
      try {
        return await request(logs);
      } catch (error) {
        if (!(error instanceof ProtocolError && error.retriable)) throw error;
        stage.say(`a request to ${node.name} gets ${error.code}: ${error.message}`);
      } finally {
        logs.end();
      }
    }
  }

  async snapshot(): Promise<void> {
    for (const node of this.site.nodes) await slotOf(node)?.upkeep?.freshSnapshot();
  }

  /** Kills, stops or isolates the leader, or cuts the power of all nodes. An isolation lasts until the next fault. */
  async fail(): Promise<void> {
    const { prng, network } = this.#stage;
    const { nodes } = this.site;
    // This moves the fault out of the call stack of the last response.
    await this.#stage.sleep(1);
    const leader =
      nodes.find((node) => node !== this.#isolated && slotOf(node)?.replica?.condition.writes === 0) ??
      nodes[0]!;
    for (const from of nodes) for (const to of nodes) network.open(from.name, to.name);
    this.#isolated = null;
    const fault = prng.pick(['kill', 'stop', 'power', nodes.length > 1 ? 'partition' : 'kill']);
    this.#stage.say(`fault: ${fault} at ${leader.name}`);
    if (fault === 'kill') leader.crash({ mode: 'process' });
    else if (fault === 'stop') leader.stop();
    else if (fault === 'power') this.site.cutPower();
    else this.#isolate(leader);
    while (leader.stopping) await this.#stage.sleep(50);
  }

  #isolate(node: SimNode): void {
    const others = this.site.nodes.filter((other) => other !== node).map(({ name }) => name);
    this.#stage.network.partition([node.name], others, 'both');
    this.#isolated = node;
  }
}

function slotOf({ node, listening }: SimNode) {
  return listening ? node!.directory.find(LOG)?.here : null;
}
