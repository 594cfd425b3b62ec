// Sends a log's records to another sidelog, exactly once. Each append states the cursor that it expects at
// the upstream, so no record is duplicated or skipped. Whenever the cursor is uncertain, the sender asks the
// upstream where to resume (resume.ts).
//
// Invariant: the local position moves past given-up records before the upstream's cursor does. A cursor that
// is ahead of the position therefore means that the records really arrived.
import type { ForwardRow } from '../../../replica/modules/forwards/forwards.ts';
import { readBatches } from '../../../replica/records/log-records.ts';
import { UnreadableError } from '../../../replica/records/unpack.ts';
import { BATCH_SIZE_DEFAULT } from '../../../wire/limits.ts';
import { joinBatches } from './batches.ts';
import type { Joined } from './batches.ts';
import { warnOfDoubles } from '../chains.ts';
import { LoopGuard } from '../loops.ts';
import { needsCheck, originAt, resume } from './resume.ts';
import type { CheckResult, FoundCursor } from './resume.ts';
import { ForwardError } from '../retries.ts';
import type { Idle, Sender, SenderParts } from '../sender.ts';
import type { TargetWatch } from './target-watch.ts';
import { batchAt, TRIMMED } from '../source.ts';
import type { UpstreamCheck } from './upstream-check.ts';
import type { BatchRefusal, SidelogUpstream, UpstreamCursor } from '../upstream.ts';
import { explainGap } from '../status/gaps.ts';

/** An idle forward asks this often whether the upstream still has everything. */
const RECHECK_EVERY_MS = 30_000;
/**
 * Batches shrink toward this size while appends get no response, so that they fit within the timeout on a
 * slow link.
 */
const SLOW_LINK_SIZE = 16 * 1024;
const NO_BYTES = Buffer.alloc(0);

/** The upstream's cursor, as of the last response. */
interface CachedCursor {
  readonly origin: string;
  readonly next: number | null;
  readonly atMs: number;
}

interface OriginCursor extends FoundCursor, UpstreamCursor {
  readonly origin: string;
}

export class SidelogSender implements Sender {
  /** Always false, because `step` awaits its requests. */
  readonly isBusy = false;
  readonly #parts: SenderParts;
  readonly #upstream: SidelogUpstream;
  readonly #loops: LoopGuard;
  readonly #check: UpstreamCheck;
  readonly #target: TargetWatch;
  #known: CachedCursor | null = null;
  /** The upstream's batch size limit, as estimated from its refusals. */
  #sizeLimit = BATCH_SIZE_DEFAULT;
  #sizeMax = BATCH_SIZE_DEFAULT;
  #keepsCompressed = true;
  /** The next batch, which is read ahead while the previous one is in flight. */
  #ahead: { readonly from: number; readonly joined: Promise<Joined | null> } | null = null;

  constructor(parts: SenderParts, upstream: SidelogUpstream, check: UpstreamCheck, target: TargetWatch) {
    this.#target = target;
    this.#check = check;
    this.#parts = parts;
    this.#upstream = upstream;
    this.#loops = new LoopGuard(parts.replica);
  }

  async step(row: ForwardRow): Promise<Idle | null> {
    const { replica, backoff } = this.#parts;
    const mustAsk = this.#mustAsk(row);
    // Query the upstream first if possible, because it may already have the trimmed records.
    if (row.position < replica.logStart && (!mustAsk || backoff.isPausing)) {
      throw new UnreadableError(replica.logStart, TRIMMED);
    }
    if (backoff.isPausing) return { untilMs: backoff.untilMs, wantsRecords: false };
    try {
      if (mustAsk) await this.#findResumption(row);
      else if (row.position < replica.committedEnd) await this.#sendRecords(row);
      else if (this.#mustMoveCursor(row)) await this.#moveCursor(row);
      else return this.#idle();
    } catch (error) {
      if (!(error instanceof ForwardError)) throw error;
      this.#known = null;
      this.#ahead = null;
      if (this.#parts.maySend()) backoff.failed(error);
    }
    return null;
  }

  /** A cursor makes the upstream refuse to partition its log, so a remote one gets it even before the first record. */
  #mustMoveCursor({ position }: ForwardRow): boolean {
    const { next } = this.#known!;
    return next === null ? position > 0 || !this.#parts.settings.isLocal : next < position;
  }

  #idle(): Idle {
    this.#parts.backoff.succeeded();
    return { untilMs: this.#known!.atMs + RECHECK_EVERY_MS, wantsRecords: true };
  }

  #mustAsk(row: ForwardRow): boolean {
    const known = this.#known;
    if (known?.origin !== originAt(row, row.position).origin || (known.next ?? 0) > row.position) return true;
    if (this.#check.isWanted && row.position >= this.#parts.replica.committedEnd) return true;
    return this.#clockMs() - known.atMs >= RECHECK_EVERY_MS;
  }

  async #findResumption(row: ForwardRow): Promise<void> {
    const { position } = this.#parts;
    this.#known = null;
    const targetUid = await this.#call(() => this.#upstream.identify());
    this.#loops.identified(targetUid);
    await this.#target.identified(targetUid, this.#upstream.isCompacted === true);
    const found = await this.#newestCursor(row);
    if (found !== null) await this.#resumeAt(row, found);
    if (!position.isAt(row)) return;
    if (found === null && row.sent > 0 && row.confirmed > 0) await this.#warnOfGap(row);
    if (found?.isFormer === true && found.next > found.end)
      warnOfDoubles(this.#parts, found.next - found.end);
    this.#know(row, found?.origin === originAt(row, row.position).origin ? found.next : null);
  }

  /**
   * Warns that the upstream lacks records that were sent earlier. The forward continues, because that may be
   * intended after a change of target.
   */
  async #warnOfGap(row: ForwardRow): Promise<void> {
    const { position, failures, replica } = this.#parts;
    const wasMirror = await this.#call(async () => this.#upstream.wasMirror?.());
    if (!position.isAt(row)) return;
    const gap = { series: row.series, before: row.confirmed, wasMirror: wasMirror ? 1 : 0 };
    failures.missingBefore = gap.before;
    failures.warn('forward has no cursor at its upstream', ...explainGap(row.name, gap, replica.logStart));
    // The next append creates a cursor, which hides the gap from a later leader.
    await position.putGap(gap);
  }

  async #newestCursor(row: ForwardRow): Promise<OriginCursor | null> {
    for (const { origin, end } of [{ origin: row.origin, end: Infinity }, ...row.formerOrigins]) {
      const cursor = await this.#call(() => this.#upstream.cursor(origin));
      if (cursor === null) continue;
      const isFormer = origin !== row.origin;
      return { ...cursor, origin, isFormer, end: isFormer ? end : this.#parts.replica.committedEnd };
    }
    return null;
  }

  async #resumeAt(row: ForwardRow, cursor: OriginCursor): Promise<void> {
    const { position, replica, settings } = this.#parts;
    const decision = resume(row, cursor, needsCheck(row, cursor) ? await this.#compareCheck(cursor) : 'fits');
    if (decision.kind === 'advance') {
      position.advance(row, decision.offset);
    } else if (decision.kind === 'lose') {
      const why = 'the records are gone, and the upstream may or may not have them';
      position.lose(row, Math.max(decision.offset, replica.logStart), why);
    } else if (decision.kind === 'rewind') {
      position.rewind(row, decision.offset);
      const fields = { forward: settings.name, from: row.position, to: decision.offset };
      replica.context.logEvent(
        'warn',
        'forward goes back: the upstream lacks records that were sent',
        fields,
      );
    } else if (decision.kind === 'cloned') {
      // A deposed leader would also find an upstream cursor that does not match its log. Confirm leadership
      // before reporting that the log was cloned.
      await position.confirm();
      throw new ForwardError('cloned', twoLogs(settings.name, cursor.next));
    }
  }

  async #compareCheck({ next, end, check }: OriginCursor): Promise<CheckResult> {
    const batch = await batchAt(this.#parts.replica, Math.min(next, end) - 1);
    if (batch === null) return 'gone';
    // Append times never fall, so a log that continued this one cannot have an older batch at a higher offset.
    if (next > end) return batch.baseOffset < end && batch.isNewerThan(check) ? 'differs' : 'fits';
    return batch.check.equals(check) ? 'fits' : 'differs';
  }

  async #sendRecords(row: ForwardRow): Promise<void> {
    const { replica, position } = this.#parts;
    const ahead = this.#ahead?.from === row.position ? this.#ahead.joined : null;
    this.#ahead = null;
    const joined = (await ahead) ?? (await this.#join(row, row.position));
    if (!position.isAt(row)) return;
    this.#loops.check();
    const sizeMax = this.#sizeMax;
    if (joined.batch.length * 2 > sizeMax && joined.next < replica.committedEnd) {
      // A read error is ignored here. The read is repeated when the position reaches this offset.
      this.#ahead = { from: joined.next, joined: this.#join(row, joined.next).catch(() => null) };
    }
    this.#sizeMax = Math.min(this.#sizeLimit, Math.max(SLOW_LINK_SIZE, Math.floor(sizeMax / 2)));
    const refusal = await this.#append(row, joined);
    this.#sizeMax = Math.min(this.#sizeLimit, sizeMax * 2);
    if (refusal !== null) this.#refused(row, joined, refusal);
  }

  async #join(row: ForwardRow, from: number): Promise<Joined> {
    const { end } = originAt(row, from);
    const stamp = this.#parts.settings.stamps ? this.#parts.replica.context.nodeName : undefined;
    const limits = { end, sizeMax: this.#sizeMax, keepsCompressed: this.#keepsCompressed, stamp };
    return joinBatches(await readBatches(this.#parts.replica, from, limits.sizeMax), from, limits);
  }

  #refused(row: ForwardRow, { batch, next, isCompressed }: Joined, refusal: BatchRefusal): void {
    this.#ahead = null;
    if (isCompressed) {
      this.#keepsCompressed = false;
    } else if (next - row.position > 1) {
      this.#sizeMax = Math.floor(batch.length / 2);
      if (refusal.isAboutContent !== true) this.#sizeLimit = this.#sizeMax;
    } else {
      const rejection = { reason: 'refused', status: '', answer: refusal.reason };
      this.#parts.refusals.count(rejection);
      this.#parts.position.giveUp(row, { next, ...rejection });
    }
  }

  /**
   * Advances the upstream's cursor past records that were given up, or creates the cursor for a new origin.
   */
  async #moveCursor(row: ForwardRow): Promise<void> {
    const last = row.position === 0 ? null : await batchAt(this.#parts.replica, row.position - 1);
    const check = last?.check ?? NO_BYTES;
    const refusal = await this.#append(row, { batch: NO_BYTES, next: row.position, check });
    if (refusal !== null) throw new ForwardError('retrying', refusal.reason);
  }

  /** Resolves with null unless the batch was refused. */
  async #append(
    row: ForwardRow,
    { batch, next, check }: Omit<Joined, 'isCompressed'>,
  ): Promise<BatchRefusal | null> {
    const { position, backoff } = this.#parts;
    const { origin, next: expected } = this.#known!;
    const request = { origin, expected, next, check, batch };
    const answer = await this.#call(() => this.#upstream.append(request));
    if (answer.outcome === 'refused') return answer;
    if (answer.outcome === 'mismatch') {
      const cursor = answer.cursor?.next ?? 'gone';
      throw new ForwardError('retrying', `the upstream's cursor has changed, and is ${cursor} now`);
    }
    backoff.succeeded();
    if (batch.length > 0) this.#parts.refusals.accepted();
    this.#know(row, next);
    position.advance(row, next);
    return null;
  }

  #know(row: ForwardRow, next: number | null): void {
    const { origin } = originAt(row, row.position);
    this.#known = { origin, next, atMs: this.#clockMs() };
    this.#check.passed();
  }

  /** Rejects with ForwardError. */
  async #call<T>(request: () => Promise<T>): Promise<T> {
    if (!this.#parts.maySend()) throw new ForwardError('retrying', 'this node has stopped sending');
    try {
      return await request();
    } catch (error) {
      throw error instanceof ForwardError ? error : new ForwardError('retrying', (error as Error).message);
    }
  }

  #clockMs(): number {
    return this.#parts.replica.context.clock.monotonicMs();
  }
}

function twoLogs(forward: string, cursor: number): string {
  return (
    `two logs share one identity: the upstream has other records up to offset ${cursor} under this origin, ` +
    `as when a data directory was copied. To continue from here, run "sidelog forward new-origin ${forward}"; ` +
    'records that the copy had not sent yet may then arrive twice'
  );
}
