// A sidecar with `--join`. If its node is alone and empty, and finds another cluster, the sidecar shuts that node down,
// and starts it again in the same process. That startup discards the empty cluster, and joins the other.
import type { Settings } from '../../start/config.ts';
import type { Logger } from '../../text/logger.ts';
import { parseAddress } from '../../text/units.ts';
import type { Sidecar } from '../parts.ts';
import type { RunningSidecar } from '../running.ts';

/** `yields` tells the startup to discard its cluster, if that is still unused. */
type StartNode = (settings: Settings, yields: boolean) => Promise<RunningSidecar>;

/** Rejects with any error from `startNode`. */
export async function startWithRejoin(
  settings: Settings,
  logger: Logger,
  startNode: StartNode,
): Promise<Sidecar> {
  let node = await startNode(settings, false);
  while (node.joinWatch?.isYielding === true) node = await restart(node, settings, startNode);
  return new RejoiningSidecar(node, (current) => restart(current, settings, startNode), logger);
}

async function restart(
  node: RunningSidecar,
  settings: Settings,
  startNode: StartNode,
): Promise<RunningSidecar> {
  if (!(await node.stop())) throw new Error('the disk did not respond in time');
  // A port that the system has chosen is kept.
  return startNode({ ...settings, listen: parseAddress(node.ready.address) }, true);
}

class RejoiningSidecar implements Sidecar {
  readonly bucket = null;
  /** The node has been shut down, and its successor is not in a cluster yet. */
  isStandby = false;
  readonly #restart: (node: RunningSidecar) => Promise<RunningSidecar>;
  readonly #logger: Logger;
  #current: RunningSidecar;

  constructor(
    node: RunningSidecar,
    restartNode: (node: RunningSidecar) => Promise<RunningSidecar>,
    logger: Logger,
  ) {
    this.#restart = restartNode;
    this.#logger = logger;
    this.#current = node;
    void this.#follow();
  }

  get ready(): Sidecar['ready'] {
    return this.#current.ready;
  }

  get node(): Sidecar['node'] {
    return this.#current.node;
  }

  get forwards(): Sidecar['forwards'] {
    return this.#current.forwards;
  }

  get groups(): RunningSidecar['groups'] {
    return this.#current.groups;
  }

  get pushes(): RunningSidecar['pushes'] {
    return this.isStandby ? null : this.#current.pushes;
  }

  get peers(): Sidecar['peers'] {
    return this.#current.peers;
  }

  get clientCount(): number {
    return this.#current.clientCount;
  }

  get isConnected(): boolean {
    return !this.isStandby && this.#current.isConnected;
  }

  get hasLinkReaders(): boolean {
    return this.#current.hasLinkReaders;
  }

  get kafkaDeliveries(): Sidecar['kafkaDeliveries'] {
    return this.isStandby ? null : this.#current.kafkaDeliveries;
  }

  announceShutdown(): void {
    this.#current.announceShutdown();
  }

  /** Between two nodes there is nothing to finish, because a startup can be interrupted anywhere. */
  async stop(): Promise<boolean> {
    return this.isStandby || (await this.#current.stop());
  }

  async reload(): Promise<void> {
    if (!this.isStandby) await this.#current.reload();
  }

  /** A failed restart is an unhandled rejection, which ends the process. Its supervisor then repeats the startup. */
  async #follow(): Promise<void> {
    while (this.#current.joinWatch !== null) {
      await this.#current.joinWatch.yielded;
      if (this.#current.isStopping) return;
      this.isStandby = true;
      this.#current = await this.#restart(this.#current);
      this.isStandby = false;
      this.#logger.log('info', 'serving again', { address: this.ready.address });
    }
  }
}
