// Resends the queued dead letters of one forward, on the log's leader, for one term. Its loop runs only while
// dead letters are queued, and is separate from the forward's main loop so that neither blocks the other.
//
// Invariants: every step starts from a committed state. A dead letter leaves the queue only when the upstream
// has accepted it, a new dead letter has replaced it, or it has been discarded or deleted. One that is damaged
// or too large to replace returns to waiting.
import type { DyingLetter, Range, RedriveState } from '../../../replica/modules/forwards/forward-redrive.ts';
import { stageHandoff } from '../../../serve/handoffs.ts';
import { ErrorCode, hasCode, ProtocolError } from '../../../wire/errors.ts';
import { LetterTooLargeError } from '../../dead-letters/writer.ts';
import { Alarm } from '../alarm.ts';
import { letterHandoff, letterWriter } from '../dead-letters/dead-letters.ts';
import { DELIVERED, type Outcome } from '../http-target/http-outcome.ts';
import {
  detailsOf,
  type LetterOwner,
  type OwnLetter,
  letterWithRecord,
} from '../dead-letters/letter-format.ts';
import { Backoff, type Failure } from '../retries.ts';
import type { RunnerPorts } from '../runner.ts';
import type { SenderParts } from '../sender.ts';
import { LetterLog } from './letter-log.ts';
import { only } from './ranges.ts';
import type { LetterSender } from './senders.ts';
import * as rules from './state.ts';

/** The maximum number of dead-letter log offsets that one step examines. */
const STEP_OFFSETS_MAX = 1024;

export class Redriver {
  /** Resolves when the loop is not running. */
  ended = Promise.resolve();
  readonly backoff: Backoff;
  readonly #parts: SenderParts;
  readonly #ports: RunnerPorts;
  readonly #sender: LetterSender;
  readonly #alarm: Alarm;
  /** Outcomes that have not been applied to the state yet, keyed by dead letter offset. */
  readonly #outcomes = new Map<number, Outcome>();
  #log: LetterLog | null = null;
  #isRunning = false;

  constructor(parts: SenderParts, sender: LetterSender, ports: RunnerPorts) {
    this.backoff = new Backoff(parts.failures, parts.clockMs, ports.random);
    this.#parts = parts;
    this.#ports = ports;
    this.#sender = sender;
    this.#alarm = new Alarm(ports.deadlines);
  }

  /** Starts the loop, or ends its sleep. */
  wake(): void {
    if (this.#isRunning) this.#alarm.ring();
    else this.ended = this.#run();
  }

  async #run(): Promise<void> {
    const { maySend, position, clockMs, backoff: recordBackoff } = this.#parts;
    this.#isRunning = true;
    while (maySend() && rules.queuedCount(position.redrive) > 0) {
      const untilMs = Math.max(this.backoff.untilMs, recordBackoff.askedUntilMs);
      try {
        if (clockMs() < untilMs) await this.#alarm.sleep(untilMs);
        else await this.#step();
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
        this.#log = null;
        const message = `dead letters cannot be sent again: ${error.message}`;
        if (maySend() && !hasCode(error, ErrorCode.LOG_CHANGED))
          this.backoff.failed({ kind: 'retrying', message });
      }
    }
    this.#isRunning = false;
    this.#log = null;
    this.#outcomes.clear();
    this.backoff.reset();
  }

  async #step(): Promise<void> {
    const { position } = this.#parts;
    const { deadLog } = await position.committedRedrive();
    const log = this.#log?.logUid === deadLog.logUid && this.#log.end >= deadLog.end ? this.#log : null;
    if (log === null) return this.#open();
    const { dying } = position.redrive;
    if (dying !== null) await this.#replace(log, dying);
    else if (!(await this.#settleLastSent(log))) await this.#sendNext(log);
    await position.committedRedrive();
  }

  async #open(): Promise<void> {
    const { position, settings } = this.#parts;
    const known = position.redrive.deadLog;
    const log = await LetterLog.open(this.#ports.logs, settings.deadLetterLog, known);
    const before = position.redrive;
    if (before.deadLog !== known) return;
    const after = log === null ? rules.clearQueue(before) : log.adopt(before);
    position.putAdapted(after, settings.deadLetterLog);
    this.#log = log;
    this.#outcomes.clear();
  }

  /**
   * Settles a queued dead letter that the upstream already received but whose response was lost. Returns
   * whether there was one.
   */
  async #settleLastSent(log: LetterLog): Promise<boolean> {
    const { position } = this.#parts;
    const last = await this.#sender.lastSent();
    if (last === null || last.letter >= log.end) return false;
    if (!rules.LETTER_KINDS.some((kind) => rules.isQueued(position.redrive, { ...last, kind }))) return false;
    const letter = await log.letterAt(last.letter, position.owner);
    if (letter?.deadAt !== last.deadAt || !rules.isQueued(position.redrive, letter)) return false;
    this.#outcomes.set(letter.letter, DELIVERED);
    this.#settle(log, [letter]);
    return true;
  }

  async #sendNext(log: LetterLog): Promise<void> {
    const { position, rateLimit, clockMs, maySend } = this.#parts;
    const { unfinished } = this.#sender;
    const first = unfinished === undefined ? null : await this.#takeQueued(log, unfinished);
    const letters = first === null ? await this.#takeNext(log) : [first];
    const sending: Promise<unknown>[] = [];
    for (const letter of letters) {
      if (this.#outcomes.has(letter.letter)) continue;
      if (!maySend() || !rules.isQueued(position.redrive, letter) || !rateLimit.take(clockMs())) break;
      sending.push(this.#sender.send(letter).then((outcome) => this.#outcomes.set(letter.letter, outcome)));
    }
    await Promise.all(sending);
    if (this.#outcomes.size > 0) this.#settle(log, letters);
    else if (clockMs() < rateLimit.nextMs) await this.#alarm.sleep(rateLimit.nextMs);
  }

  /** Returns the dead letter at this offset if it is queued. */
  async #takeQueued(log: LetterLog, offset: number): Promise<OwnLetter | null> {
    const { position } = this.#parts;
    if (offset >= log.end || !rules.isQueued(position.redrive, { letter: offset, kind: 'ordinary' }))
      return null;
    const letter = await log.letterAt(offset, position.owner);
    return letter?.kind === 'ordinary' ? letter : null;
  }

  /** Returns the first queued dead letters. Closes any queued offsets along the way that do not hold one. */
  async #takeNext(log: LetterLog): Promise<OwnLetter[]> {
    const { position } = this.#parts;
    const { owner } = position;
    const kind = owner.state.partial.queued.length > 0 ? 'partial' : 'ordinary';
    const { from = 0, to = 0 } = owner.state[kind].queued[0] ?? {};
    const countMax = this.backoff.failure === null ? this.#sender.parallel : 1;
    const letters: OwnLetter[] = [];
    const passed: Range[] = [];
    const damaged: Range[] = [];
    const end = Math.min(to, from + STEP_OFFSETS_MAX, log.end);
    for (let offset = from; offset < end && letters.length < countMax; offset++) {
      const letter = await log.letterAt(offset, owner);
      if (letter?.kind === kind) letters.push(letter);
      else if (await log.isDamaged(offset)) damaged.push(only(offset));
      else passed.push(only(offset));
    }
    if (log.start > from) {
      // Retention has deleted queued dead letters. Reopening the log reports them.
      this.#log = null;
      return [];
    }
    if (passed.length > 0) this.#change(log, (state) => rules.close(state, kind, passed));
    // These dead letters become readable again if their segment file is put back.
    if (damaged.length > 0) this.#change(log, (state) => rules.dequeue(state, kind, damaged));
    return letters;
  }

  /** Closes the delivered dead letters, and marks the first rejected one as dying. */
  #settle(log: LetterLog, letters: readonly OwnLetter[]): void {
    const { position, refusals, settings } = this.#parts;
    const delivered: OwnLetter[] = [];
    let dying: DyingLetter | null = null;
    let failure: Failure | null = null;
    const unsettled = new Map<number, Outcome>();
    for (const letter of letters.filter((each) => rules.isQueued(position.redrive, each))) {
      const outcome = this.#outcomes.get(letter.letter);
      const discard = `sidelog forward discard-dead ${settings.name} ${letter.letter}`;
      if (outcome?.kind === 'delivered') {
        delivered.push(letter);
        refusals.accepted();
      } else if (outcome?.kind === 'failed') {
        const advice = `If dead letter ${letter.letter} is the cause, discard it with "${discard}"`;
        failure ??= outcome.status === null ? outcome.failure : { ...outcome.failure, advice };
      } else if (outcome !== undefined && dying === null && failure?.kind !== 'held') {
        const hold = refusals.judge(outcome.rejection, discard);
        if (hold === null) dying = { letter: letter.letter, ...outcome.rejection };
        else failure = hold;
      } else if (outcome !== undefined && dying !== null) {
        unsettled.set(letter.letter, outcome);
      }
    }
    this.#outcomes.clear();
    for (const [letter, outcome] of unsettled) this.#outcomes.set(letter, outcome);
    if (failure === null) this.backoff.succeeded();
    else this.backoff.failed(failure);
    if (delivered.length === 0 && dying === null) return;
    this.#change(log, (state) => {
      return { ...rules.settleLetters(state, delivered), resent: state.resent + delivered.length, dying };
    });
  }

  /** Replaces a dead letter that was rejected again. If the new one is too large, the old one waits again. */
  async #replace(log: LetterLog, dying: DyingLetter): Promise<void> {
    const { owner } = this.#parts.position;
    const old = await log.letterAt(dying.letter, owner);
    let rule = rules.close;
    try {
      if (old !== null) await this.#writeReplacement(owner, old, dying);
    } catch (error) {
      if (!(error instanceof LetterTooLargeError)) throw error;
      this.#logKept(dying, error);
      rule = rules.dequeue;
    }
    const kinds: readonly rules.LetterKind[] = old === null ? rules.LETTER_KINDS : [old.kind];
    this.#change(log, (now) => kinds.reduce((sofar, kind) => rule(sofar, kind, [only(dying.letter)]), now));
    this.backoff.succeeded();
  }

  async #writeReplacement(
    { logUid, row, state }: LetterOwner,
    old: OwnLetter,
    dying: DyingLetter,
  ): Promise<void> {
    const { position, settings, replica } = this.#parts;
    const number = state.replacements;
    const stamp = { logUid, target: settings.target, series: row.series, number, replaces: old.letter };
    // The writer uses a different name so that it gets its own cursor. The header keeps the forward's name.
    const details = { forward: settings.name, ...detailsOf(stamp, dying) };
    const source = { ...settings, name: `${settings.name}/replacements` };
    await letterWriter(this.#ports.logs, source, replica.context.maxBatchBytes).write({
      series: rules.writerSeries(state, row, 'replacements', number),
      first: number,
      offsets: [old.record.offset],
      load: () => Promise.resolve(letterWithRecord(old.record, details, old.idempotencyKey)),
      confirm: () => position.confirm(),
    });
    stageHandoff(replica, await letterHandoff(this.#ports, settings));
  }

  #logKept({ letter, reason, status }: DyingLetter, { message }: LetterTooLargeError): void {
    const { name: forward, log, deadLetterLog } = this.#parts.settings;
    const rejection = `${reason} ${status}`.trim();
    this.#parts.replica.context.logEvent('warn', 'forward kept a dead letter', {
      forward,
      log,
      deadLetterLog,
      letter,
      reason: `${rejection}, and ${message}`,
    });
  }

  /**
   * Applies `change` to the current state, which an administrator may have modified in the meantime. Does
   * nothing if the state now refers to a different dead-letter log.
   */
  #change(log: LetterLog, change: (state: RedriveState) => RedriveState): void {
    const { position } = this.#parts;
    if (position.redrive.deadLog.logUid === log.logUid) position.putRedrive(change(position.redrive));
  }
}
