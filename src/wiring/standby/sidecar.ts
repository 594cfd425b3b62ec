// A sidecar with `--bucket` across takeovers. When its node is fenced or hands the prefix over, it shuts the node
// down and starts it again in the same process, on the same port and directory. That startup stands by until the
// prefix is free.
import { nodeStatus, type Status } from '../../monitor/status.ts';
import type { Settings } from '../../start/config.ts';
import type { Logger } from '../../text/logger.ts';
import { parseAddress } from '../../text/units.ts';
import type { SidecarBucket, Tenure } from '../bucket.ts';
import { DiskProgress } from '../disk-progress.ts';
import type { Sidecar } from '../parts.ts';
import type { RunningSidecar } from '../running.ts';
import { withinOrUntilStalled } from '../within.ts';
import { StandbyState } from './state.ts';

type StartNode = (settings: Settings, tenure: Tenure) => Promise<RunningSidecar>;

/** Called whenever the process begins to wait as a standby, which can be long before its startup resolves. */
export type OnStandby = (standby: Pick<Sidecar, 'stop'>) => void;

/** The minimum time that a canceled startup gets to finish. */
const CANCEL_MS_MIN = 1_000;

/** Resolves once the node owns its bucket. Rejects with any error from `startNode`. */
export async function startWithStandby(
  settings: Settings,
  logger: Logger,
  startNode: StartNode,
  onStandby: OnStandby = () => {},
): Promise<Sidecar> {
  const sidecar = new StandbySidecar(settings, logger, startNode, onStandby);
  await sidecar.start();
  return sidecar;
}

class StandbySidecar implements Sidecar {
  readonly peers = null;
  readonly bucket = { isComplete: true, onGiveUp: (_reason: string): void => {} };
  readonly #settings: Settings;
  readonly #logger: Logger;
  readonly #startNode: StartNode;
  readonly #onStandby: OnStandby;
  readonly #state = new StandbyState();
  readonly #diskProgress = new DiskProgress();
  /** The newest node that has started. In a standby it has been shut down. */
  #current: RunningSidecar | undefined;
  /** The bucket of the newest startup. */
  #bucket: SidecarBucket | undefined;
  #starting: Promise<void> = Promise.resolve();
  #isDiskStuck = false;

  constructor(settings: Settings, logger: Logger, startNode: StartNode, onStandby: OnStandby) {
    this.#settings = settings;
    this.#logger = logger;
    this.#startNode = startNode;
    this.#onStandby = onStandby;
  }

  get isStandby(): boolean {
    return this.#state.isStandby;
  }

  get ready(): Sidecar['ready'] {
    return this.#current!.ready;
  }

  get node(): Sidecar['node'] {
    return this.#current!.node;
  }

  get forwards(): Sidecar['forwards'] {
    return this.#current!.forwards;
  }

  get groups(): RunningSidecar['groups'] {
    return this.#current!.groups;
  }

  get pushes(): RunningSidecar['pushes'] {
    return this.isStandby ? null : this.#current!.pushes;
  }

  get clientCount(): number {
    return this.isStandby ? 0 : this.#current!.clientCount;
  }

  get isConnected(): boolean {
    return !this.isStandby && this.#current!.isConnected;
  }

  get hasLinkReaders(): boolean {
    return this.#state.links?.hasReaders === true;
  }

  get kafkaDeliveries(): Sidecar['kafkaDeliveries'] {
    return this.isStandby ? null : this.#current!.kafkaDeliveries;
  }

  /** Reloads certificates, tokens and policy. A standby skips this, because it detects changes by itself. */
  async reload(): Promise<void> {
    if (!this.isStandby) await this.#current!.reload();
  }

  start(): Promise<void> {
    const started = this.#start(false, null);
    this.#starting = started.catch(() => this.#state.stop());
    return started;
  }

  async #start(startsAsStandby: boolean, lastStatus: Status | null): Promise<void> {
    // A port that the system has chosen is kept.
    const listen = this.#current === undefined ? this.#settings.listen : parseAddress(this.ready.address);
    const onCreated = (bucket: SidecarBucket): void => {
      this.#bucket = bucket;
      if (this.#state.links !== null) this.#state.links.onRead = () => bucket.owner.noteClient();
      bucket.owner.onStandby = () => {
        this.#state.isStandby = true;
        this.#onStandby(this);
      };
      if (this.#state.isStopping) bucket.cancelTakeover();
    };
    this.#bucket = undefined;
    try {
      this.#current = await this.#startNode(
        { ...this.#settings, listen },
        { startsAsStandby, lastStatus, onCreated, state: this.#state, diskProgress: this.#diskProgress },
      );
    } catch (error) {
      if (this.#state.isStopping || !this.#wasFenced) throw error;
      return this.#start(true, lastStatus);
    }
    this.#state.isStandby = false;
    void this.#bucket!.lost.then(() => {
      if (!this.#state.isStopping) this.#starting = this.#restart();
    });
  }

  announceShutdown(): void {
    this.#current!.announceShutdown();
  }

  async stop(): Promise<boolean> {
    this.#state.stop();
    this.#bucket?.cancelTakeover();
    const stallMs = Math.max(this.#settings.shutdownGrace, CANCEL_MS_MIN);
    const hasStartupEnded = await withinOrUntilStalled(
      2 * stallMs,
      this.#starting,
      this.#diskProgress,
      stallMs,
    );
    if (hasStartupEnded && !this.isStandby) await this.#stopNode();
    return hasStartupEnded && !this.#isDiskStuck;
  }

  get #wasFenced(): boolean {
    return this.#bucket?.owner.mustStandBy === true && this.#bucket.owner.fencedReason !== null;
  }

  async #stopNode(): Promise<void> {
    this.#isDiskStuck = !(await this.#current!.stop());
    this.bucket.isComplete &&= this.#current!.bucket!.isComplete;
  }

  async #restart(): Promise<void> {
    this.#state.isStandby = true;
    const { owner } = this.#bucket!;
    const lastStatus = nodeStatus(this.#current!.facts());
    await this.#stopNode();
    if (this.#state.isStopping) return;
    try {
      if (this.#isDiskStuck) throw new Error('the disk did not answer in time');
      await this.#start(owner.mustStandBy, lastStatus);
      this.#logger.log('info', 'serving again', { address: this.ready.address });
    } catch (error) {
      if (!this.#state.isStopping) this.#giveUp(error as Error);
    }
  }

  #giveUp({ message: reason }: Error): void {
    this.#logger.log('error', 'standby failed', {
      reason,
      effect: 'this process exits',
      remedy: 'fix the cause, and start sidelog again',
    });
    this.#state.stop();
    this.bucket.isComplete = false;
    this.bucket.onGiveUp(reason);
  }
}
