// One supervised instance of a service with a bucket. It stands in for wiring/standby/sidecar.ts and for a
// supervisor that restarts the process on the same directory.
//
// Release 0.4 is modeled by a pool instance, which has the same relevant behavior: it never stands by, releases
// the prefix or answers a probe. test/releases/bucket.test.ts runs the real release.
import { EndedError, FencedError } from '../../../../src/features/bucket/errors.ts';
import type { BucketOptions } from '../../../../src/features/bucket/ports.ts';
import { STANDBY_FILE } from '../../../../src/features/bucket/standby/marker.ts';
import { readWholeFile, replaceFile } from '../../../../src/index/disk.ts';
import { ErrorCode, type ProtocolError } from '../../../../src/wire/errors.ts';
import { Violation } from '../../core/failure.ts';
import type { Stage } from '../../delivery/stage.ts';
import type { Host, Life } from '../host.ts';

export type Release = 'current' | '0.4';

const GRACE_MS = 10_000;
/** How long a fenced node of release 0.4 stays unready before it exits. */
const LEGACY_EXIT_MS = 60_000;
const CLIENT_INTERVAL_MS = 5_000;

export class Instance {
  readonly host: Host;
  readonly release: Release;
  /** Whether the load balancer sends requests to this instance. */
  hasClients = true;
  /** How often the node has begun to serve. */
  takeovers = 0;
  graceMs = GRACE_MS;
  onServing: (life: Life) => void = () => {};
  readonly #stage: Stage;
  readonly #options: BucketOptions;
  #isWanted = false;
  #stopping: Promise<void> = Promise.resolve();

  constructor(stage: Stage, host: Host, options: BucketOptions, release: Release = 'current') {
    this.#stage = stage;
    this.host = host;
    this.release = release;
    this.#options = { ...options, isPooled: release === '0.4' };
  }

  get isServing(): boolean {
    const { life } = this.host;
    return life !== null && !life.isStopping && life.owner!.fencedReason === null;
  }

  get standby(): 'waiting' | 'blocked' | null {
    return this.host.owner?.status.standby ?? null;
  }

  start(): this {
    this.#isWanted = true;
    this.#launch(false);
    return this;
  }

  /** Like SIGTERM. */
  async stop(): Promise<void> {
    this.#isWanted = false;
    await this.#stopping;
    if (this.host.life !== null) return this.host.stop(this.graceMs);
    this.host.owner?.end();
    this.host.kill();
  }

  kill(): void {
    this.#isWanted = false;
    this.#stopping = Promise.resolve();
    this.host.kill({ mode: 'power' });
  }

  /** What an operator does when the standby is blocked. */
  forceTakeover(): Promise<void> {
    return this.host.disk.unlink(STANDBY_FILE);
  }

  #launch(startsAsStandby: boolean): void {
    if (!this.#isWanted) return;
    const { host } = this;
    const started = host.start({ ...this.#options, startsAsStandby });
    const { process, disk } = host;
    const sendClient = (): void => {
      if (this.hasClients) host.owner!.noteClient();
      process!.later(CLIENT_INTERVAL_MS * 1000, sendClient);
    };
    sendClient();
    const marker =
      this.release === '0.4' ? readWholeFile(disk, STANDBY_FILE, Infinity).catch(() => null) : null;
    const serve = async (life: Life): Promise<void> => {
      // Release 0.4 does not know the marker, and leaves it in place.
      const leftover = await marker;
      if (leftover !== null) await replaceFile(disk, STANDBY_FILE, leftover);
      this.#serve(life);
    };
    started
      .then(serve, (error: Error) => this.#startFailed(error))
      .catch((error) => this.#stage.failed(error));
  }

  #serve(life: Life): void {
    const owner = life.owner!;
    const restart = (): void => {
      if (life.isStopping || !this.#isWanted) return;
      this.#stopping = this.host.stop(this.graceMs).then(() => this.#launch(owner.mustStandBy));
    };
    owner.onHandOver = restart;
    owner.onFenced =
      this.release === '0.4' ? () => life.process.later(LEGACY_EXIT_MS * 1000, restart) : restart;
    if (owner.fencedReason !== null) {
      owner.onFenced(owner.fencedReason);
      return;
    }
    this.takeovers++;
    this.onServing(life);
  }

  #startFailed(error: Error): void {
    if (error instanceof EndedError && !this.#isWanted) return;
    const wasFenced =
      error instanceof FencedError || (error as ProtocolError).status === ErrorCode.LEADERSHIP_LOST;
    if (!wasFenced) throw new Violation('start', `${this.host.name} could not start: ${error.stack}`);
    this.#launch(this.release === 'current');
  }
}
