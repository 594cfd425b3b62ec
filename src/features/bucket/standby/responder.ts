// The owner's responses to other nodes. An owner that uploads checks for pause requests, an idle owner checks for
// a successor's fence and for a probe, and an owner without clients checks for handover requests. All checks are
// GETs, so an idle node without a standby makes no PUTs.
import { ignoreError, ProtocolError } from '../../../wire/errors.ts';
import { Alarm } from '../alarm.ts';
import { unlessStoreError } from '../errors.ts';
import { FENCE_SIZE, HANDOVERS, PAUSES, packKey, probeKey } from '../format/objects.ts';
import type { BucketPorts } from '../ports.ts';
import { Requests, type Traffic } from '../requests.ts';
import type { PackWriter } from '../write/pack-writer.ts';
import type { Shipper } from '../write/shipper.ts';
import type { Tracker } from '../write/tracker.ts';
import { decodePauseMs } from './signals.ts';
import { readSignal, TimedSignal } from './timed-signal.ts';

/** In units of the standby's poll interval: a check every 10 s, and a handover after a minute without clients. */
const POLLS_PER_CHECK = 5;
const POLLS_BEFORE_HANDOVER = 30;
/**
 * Each handover multiplies the idle time that the same node requires for its next one. Otherwise two instances
 * whose clients send infrequent requests would exchange the prefix forever.
 */
const HANDOVER_BACKOFF = 4;
/** Pauses take at most a third of the time, because the node that requested them may have died. */
const PAUSE_CYCLE = 3;

interface ResponderParts {
  readonly ports: BucketPorts;
  readonly traffic: Traffic;
  readonly tracker: Tracker;
  readonly writer: PackWriter;
  readonly shipper: Shipper;
  readonly pollMs: number;
  /** The number of consecutive times that this directory has lost the prefix by handing it over. */
  readonly handovers: number;
  /** Whether a client request was open at any time since the previous call. */
  readonly pollClients: () => boolean;
  readonly needsRepair: () => boolean;
  /** Called when a standby has clients and this node has had none recently. */
  readonly handOver: () => Promise<void>;
}

export class Responder {
  readonly #parts: ResponderParts;
  readonly #alarm: Alarm;
  readonly #requests: Requests;
  readonly #handoverSignal: TimedSignal;
  readonly #pauseSignal: TimedSignal;
  #lastClientAtMs: number;
  #pausedUntilMs = -Infinity;
  #nextPauseAtMs = -Infinity;
  #hasEnded = false;

  constructor(parts: ResponderParts) {
    this.#parts = parts;
    this.#alarm = new Alarm(parts.ports);
    this.#requests = new Requests(parts.traffic, () => false);
    this.#handoverSignal = new TimedSignal(parts.traffic, HANDOVERS, parts.pollMs);
    this.#pauseSignal = new TimedSignal(parts.traffic, PAUSES, parts.pollMs);
    this.#lastClientAtMs = parts.ports.clock.monotonicMs();
  }

  /** Resolves after `end`. Rejects with EndedError. */
  async run(): Promise<void> {
    const { writer, pollMs } = this.#parts;
    let seenPack = writer.ledger.number;
    const checkMs = POLLS_PER_CHECK * pollMs;
    await Promise.all([
      this.#repeat(pollMs, async () => {
        const isUploading = writer.ledger.number !== seenPack;
        seenPack = writer.ledger.number;
        this.#noteClients();
        if (this.#nowMs < this.#pausedUntilMs) await this.#resumeIfFenced();
        else if (isUploading) await this.#checkPause();
      }),
      this.#repeat(checkMs, () => this.#checkHandover()),
      this.#repeat(
        checkMs,
        () => this.#checkIdle(),
        () => writer.lastPackAtMs,
      ),
    ]);
  }

  end(): void {
    this.#hasEnded = true;
    this.#alarm.ring();
  }

  get #nowMs(): number {
    return this.#parts.ports.clock.monotonicMs();
  }

  /** Runs `check` whenever `periodMs` has passed since both its last run and `resetAtMs`. */
  async #repeat(
    periodMs: number,
    check: () => Promise<void>,
    resetAtMs = (): number => -Infinity,
  ): Promise<void> {
    for (let checkedAtMs = this.#nowMs; !this.#hasEnded;) {
      const waitMs = Math.max(checkedAtMs, resetAtMs()) + periodMs - this.#nowMs;
      if (waitMs > 0) {
        await this.#alarm.sleep(waitMs);
        continue;
      }
      checkedAtMs = this.#nowMs;
      await check().catch(unlessStoreError);
    }
  }

  #noteClients(): void {
    if (this.#parts.pollClients()) this.#lastClientAtMs = this.#nowMs;
  }

  #mayHandOver(): boolean {
    const { tracker, pollMs, handovers, needsRepair } = this.#parts;
    // With a backlog or an unfinished repair, the node would stop serving but could not release the prefix.
    if (this.#hasEnded || tracker.isUnreachable || tracker.withholdsLogs || needsRepair()) return false;
    this.#noteClients();
    return (
      this.#nowMs - this.#lastClientAtMs >= POLLS_BEFORE_HANDOVER * pollMs * HANDOVER_BACKOFF ** handovers
    );
  }

  async #checkHandover(): Promise<void> {
    if (!this.#mayHandOver()) return;
    const request = await this.#handoverSignal.receive(this.#parts.writer.ledger.writer);
    if (request !== null && this.#mayHandOver()) await this.#parts.handOver();
  }

  async #checkPause(): Promise<void> {
    const { ports, tracker, writer, shipper } = this.#parts;
    // In ack mode `disk`, the successor would lack every record that was acknowledged during the pause.
    if (!tracker.holdsAcks || this.#nowMs < this.#nextPauseAtMs) return;
    const request = await this.#pauseSignal.receive(writer.ledger.writer);
    const ms = request === null ? 0 : decodePauseMs(request);
    if (ms === 0 || this.#hasEnded) return;
    ports.logEvent('info', 'pausing uploads for a starting node', { ms });
    this.#pausedUntilMs = this.#nowMs + ms;
    this.#nextPauseAtMs = this.#nowMs + PAUSE_CYCLE * ms;
    shipper.pauseUntil(this.#pausedUntilMs);
  }

  /** Ends a pause as soon as the fence exists, so that the waiting appends fail without further delay. */
  async #resumeIfFenced(): Promise<void> {
    const { writer, shipper } = this.#parts;
    const { number } = writer.ledger;
    const next = await readSignal(this.#requests, packKey(number + 1));
    if (next?.length === FENCE_SIZE) shipper.pauseUntil(-Infinity);
  }

  async #checkIdle(): Promise<void> {
    const { tracker, writer, shipper } = this.#parts;
    const { number } = writer.ledger;
    const [hasNext, probe] = await Promise.all([
      this.#requests.exists(packKey(number + 1)),
      readSignal(this.#requests, probeKey(number)),
    ]);
    if (this.#hasEnded || writer.ledger.number !== number) return;
    // A newer pack is either this node's own upload in flight or another node's takeover. `confirm` finds out
    // which, and fences this node after a takeover.
    if (hasNext) return tracker.confirm().catch(ignoreError(ProtocolError));
    if (probe !== null) shipper.forcePack();
  }
}
