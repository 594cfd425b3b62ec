// The time of a node. Two questions have two answers:
//
//   nowMs()      what time is it? For people: append times are based on it, and it follows the wall clock.
//   passedMs()   how much time has passed since the data directory was made? For ages: it never goes back, and wrong dates do not move it.
//
// The wall clock may differ from what is expected: after a start by the last stored time, and while the node runs by
// the monotonic clock. It may be right then, as after a sleep or a night without power, or wrong. So both times go on
// from before, and a difference counts once the wall clock has shown it for ten minutes (`ClockDoubt`).
//
// Only downtime, and a sleep that the boot clock confirms, add to passedMs(). A step while the node runs changes the
// date and ages nothing (steps.ts).
//
// Among several servers the wall clock is the one that most of them agree on (`agreedAheadMs`), and none of its steps is
// time that passed: what one leader trims is gone on all replicas.
//
// Invariant: passedMs() is never more than what truly passed, unless the wall clock was ahead at a startup and for ten
// minutes after it. This file starts no timer; it reads the clocks that it is given.
import { type DateStep, DateSteps, PendingSteps } from './steps.ts';

/** Where time comes from: the real clocks in the composition root, virtual ones in tests. */
export interface Clock {
  /** Unix milliseconds, may jump either way. */
  wallMs(): number;
  /** Milliseconds from any start, never goes back. May stand still while the machine sleeps. */
  monotonicMs(): number;
  /** Like `monotonicMs`, but includes sleep. Without it, a sleep looks like a step of the wall clock. */
  bootMs?(): number;
}

/** Steps of the wall clock up to this are followed at once, because time servers make them. */
export const CLOCK_JUMP_MS = 60_000;

/** A clock that shows a time before 2025 was never set, and is ignored. */
export const CLOCK_SET_MS = Date.UTC(2025, 0, 1);

/** How long a clock must show a difference before it counts. */
export const CLOCK_SUSPECT_MS = 600_000;

/** After a startup or a sleep, append times follow a gap of up to this length immediately. It covers a yearly job. */
const FOLLOWED_GAP_MS_MAX = 400 * 24 * 3_600_000;

/** A cluster's stamps treat a gap of up to this length at startup as ordinary downtime. It covers a long weekend. */
const STARTUP_GAP_MS_MAX = 4 * 24 * 3_600_000;

/** Stamps from older steps than these count as too old, by the length of their step. */
const EARLIER_LATE_STAMPS_MAX = 16;

/** Clocks of two nodes agree when they differ by no more than this. */
export const CLOCKS_AGREE_MS = 10_000;

/** How far the wall clock of each server is ahead of the one here, in milliseconds; null = it is not heard. */
export type ServerClocks = readonly (number | null)[];

/**
 * How far the agreed time is ahead of the clock here: the median of the clocks, if a majority of all servers lies near
 * it. 0 = the clock here does, too. Null = there is no agreed time.
 */
export function agreedAheadMs(clocks: ServerClocks): number | null {
  const heard = clocks.filter((ms) => ms !== null).sort((a, b) => a - b);
  const median = heard[(heard.length - 1) >> 1] ?? 0;
  const isNear = (ms: number): boolean => Math.abs(ms - median) <= CLOCKS_AGREE_MS;
  if (heard.filter(isNear).length * 2 <= clocks.length) return null;
  return isNear(0) ? 0 : median;
}

/** What is kept over a restart. */
export interface StoredTime {
  readonly nowMs: number;
  readonly passedMs: number;
  readonly putBackMs: number;
  readonly doubt: readonly SeenSpan[];
  readonly lateStamps: LateStamps;
  /** See `TrustedClock.vagueSinceMs`: its start, and how long it still lasts after a clock that was not set. */
  readonly vagueSinceMs: number;
  readonly silentLeftMs: number;
  /** How long the node may have run idle after this state was stored (idle-stores.ts). */
  readonly idleMs?: number | undefined;
  readonly hiddenStepBack?: HiddenStepBack | undefined;
  readonly earlierLateStamps?: readonly LateStamps[] | undefined;
  /** How far append times were ahead of `nowMs`. Release 0.10 ignores this field and the next three. */
  readonly followedGapMs?: number | undefined;
  /** See `PendingSteps`. */
  readonly pendingStepsMs?: number | undefined;
  readonly dateSteps?: readonly DateStep[] | undefined;
  /** See `TrustedClock.#agreedGap`. */
  readonly agreedGap?: { readonly lengthMs: number; readonly untilMs: number } | undefined;
}

/**
 * How far the wall clock may have been set back, undetected, when an idle node crashed. Its correction would look like
 * time that has passed, so that much of the next forward steps does not age the marks from `sinceMs` on.
 */
interface HiddenStepBack {
  readonly sinceMs: number;
  readonly lengthMs: number;
}

/**
 * Records with an append time from `fromMs` to `toMs` were written before a step counted, at `passedMs` at the latest.
 */
export interface LateStamps {
  readonly fromMs: number;
  readonly toMs: number;
  readonly passedMs: number;
}

export class TrustedClock {
  /** Called when the wall clock is no longer believed, with how far it is ahead, and when it is again (0). */
  onSuspect: ((aheadMs: number) => void) | null = null;
  /**
   * Called when `stepMs` more turn out to have passed before the marks from `sinceMs` on were noted (`vagueSinceMs`).
   */
  onLateStep: ((sinceMs: number, stepMs: number) => void) | null = null;
  /** The clocks of all servers, this one among them; null = its own clock decides. */
  serverClocks: () => ServerClocks | null = () => null;
  /** Called when most servers begin to agree on another time, with how far the clock here is ahead of it. */
  onOutvoted: ((aheadMs: number) => void) | null = null;

  readonly #clock: Clock;
  readonly #defer: (task: () => void) => void;
  readonly #endTurn: () => void;
  readonly #doubt: ClockDoubt;
  readonly #pendingSteps: PendingSteps;
  readonly #dateSteps: DateSteps;
  /** The last reading of both clocks. */
  #wallMs: number;
  #monotonicMs: number;
  #nowMs: number;
  #passedMs = 0;
  /**
   * How far the wall clock was put back and not forward again. A step forward that undoes this is no time that passed.
   */
  #putBackMs = 0;
  /** How far the wall clock is ahead of `#nowMs`; 0 while it is believed. */
  #aheadMs = 0;
  /** The part of a downtime or a sleep that `appendTimeMs` includes and `#nowMs` does not include yet. */
  #startupGapMs = 0;
  /** A long gap at startup that most servers agreed on, and the `passedMs` until which `ageMs` excludes it. */
  #agreedGap: { readonly lengthMs: number; readonly untilMs: number } | null = null;
  /** A short step back at startup that most servers agreed on, and the `passedMs` until which `stampMs` ignores it. */
  #agreedStepBack: { readonly lengthMs: number; readonly untilMs: number } | null = null;
  /** The records before the last step that counted after ten minutes. */
  #lateStamps: LateStamps = { fromMs: 0, toMs: -1, passedMs: 0 };
  /** The same for the steps before it, newest first. */
  #earlierLateStamps: readonly LateStamps[] = [];
  #hiddenStepBack: HiddenStepBack | undefined;
  #suspect = false;
  /** Times noted from this `passedMs` on are uncertain, after a start or after a clock that was not set. */
  #vagueSinceMs = 0;
  /** How long a set clock must still be watched until noted times are certain again. */
  #vagueLeftMs = CLOCK_SUSPECT_MS;
  /** The same, counted only after a clock that was not set, because this is kept over a restart. */
  #silentLeftMs = 0;
  #fresh = false;
  /** What `serverClocks` said last, and what they agree on. */
  #servers: ServerClocks | null = null;
  #agreedAheadMs: number | null = 0;
  /** What `#nowMs` goes on from: one reading of the clock here, a time from before this start, or an agreed one. */
  #source: 'guess' | 'kept' | 'agreed';

  /** `firstMs`: where the time of a new data directory begins, if that is known better than by the clock here. */
  constructor(clock: Clock, defer: (task: () => void) => void, stored: StoredTime | null = null, firstMs?: number) {
    this.#clock = clock;
    this.#defer = defer;
    this.#wallMs = Math.floor(clock.wallMs());
    this.#monotonicMs = clock.monotonicMs();
    this.#nowMs = firstMs ?? this.#wallMs;
    this.#source = stored === null && firstMs === undefined ? 'guess' : 'kept';
    this.#doubt = new ClockDoubt(stored?.doubt ?? []);
    this.#pendingSteps = new PendingSteps(clock, stored?.pendingStepsMs ?? 0);
    this.#dateSteps = new DateSteps(stored?.dateSteps ?? []);
    if (stored !== null) {
      this.#nowMs = stored.nowMs;
      const gapMs = this.#wallMs - stored.nowMs;
      // Short runs never advance `nowMs`, so the limit applies to the gap since the last append time.
      const { followedGapMs = 0 } = stored;
      this.#startupGapMs = gapMs > 0 && gapMs - followedGapMs <= FOLLOWED_GAP_MS_MAX ? gapMs : followedGapMs;
      // Later than all times that the last process noted.
      this.#passedMs = stored.passedMs + 1;
      this.#putBackMs = stored.putBackMs;
      this.#lateStamps = stored.lateStamps;
      this.#silentLeftMs = stored.silentLeftMs;
      this.#vagueSinceMs = stored.silentLeftMs > 0 ? stored.vagueSinceMs : this.#passedMs;
      this.#earlierLateStamps = stored.earlierLateStamps ?? [];
      this.#hiddenStepBack = stored.hiddenStepBack;
      this.#agreedGap = stored.agreedGap ?? null;
      if (stored.idleMs !== undefined) this.#allowForIdleTime(stored.idleMs, gapMs);
      this.#vagueLeftMs = Math.max(this.#vagueLeftMs, this.#silentLeftMs);
    }
    this.#endTurn = () => {
      this.#fresh = false;
    };
  }

  /** The last process may have run until `idleMs` after the stored time, so a wall clock before then may be behind. */
  #allowForIdleTime(idleMs: number, gapMs: number): void {
    if (gapMs >= idleMs) return;
    const { sinceMs = this.#passedMs, lengthMs = 0 } = this.#hiddenStepBack ?? {};
    this.#hiddenStepBack = { sinceMs, lengthMs: lengthMs + idleMs };
    // A clock that is visibly behind keeps marks uncertain until it is trusted, and for as long again.
    if (idleMs - gapMs > CLOCK_JUMP_MS) this.#silentLeftMs = 2 * CLOCK_SUSPECT_MS + SPAN_MS;
  }

  /** Unix milliseconds: the same value until the turn ends or more input arrives. */
  nowMs(): number {
    if (!this.#fresh) this.#read();
    // No file or frame holds a time before 1970.
    return Math.max(0, Math.floor(this.#nowMs));
  }

  /**
   * The append time of a new record. Unlike `nowMs`, which also decides what expires, it trusts a downtime or a
   * sleep immediately. A gap of years waits, because append times never fall, so a wrong one would persist for
   * that long.
   */
  appendTimeMs(): number {
    return this.nowMs() + Math.max(0, Math.floor(Math.min(this.#startupGapMs, this.#aheadMs)));
  }

  /**
   * The stamp for something that expires by `ageMs`. If most servers start with an earlier date, it continues from the
   * stored time for ten minutes. Otherwise the stamp would seem old as soon as their clocks were corrected.
   */
  stampMs(): number {
    return this.nowMs() + Math.ceil(this.#agreedStepBack?.lengthMs ?? 0);
  }

  /** Like `nowMs`, but includes a forward jump of the wall clock that is not confirmed yet. */
  latestMs(): number {
    return this.nowMs() + Math.max(0, this.unconfirmedJumpMs());
  }

  /** Monotonic milliseconds, read as often as `nowMs`: for deadlines. */
  monotonicMs(): number {
    if (!this.#fresh) this.#read();
    return this.#monotonicMs;
  }

  /** Milliseconds that have surely passed since the data directory was made. */
  passedMs(): number {
    if (!this.#fresh) this.#read();
    return this.#passedMs;
  }

  /** What `passedMs` would be if the wall clock were right. Marks get this time, so that they never seem too old. */
  passedMsMax(): number {
    if (!this.#fresh) this.#read();
    return this.#passedMs + this.#passingMsMax(Math.max(this.#aheadMs, this.#doubt.mostMs));
  }

  /**
   * Marks from this `passedMs` on may be as young as `passedMsMax` is now; −1 = none. A clock without a battery starts
   * where it stopped, or in 1970, and jumps when the date is known. Records written before that jump are not older
   * because of it.
   */
  get vagueSinceMs(): number {
    return this.#vagueLeftMs > 0 && this.#aheadMs > 0 ? this.#vagueSinceMs : -1;
  }

  /** How far the wall clock is ahead of `nowMs` during an unconfirmed jump; negative if it is behind. */
  unconfirmedJumpMs(): number {
    if (!this.#fresh) this.#read();
    return Math.round(this.#aheadMs);
  }

  /** False while the wall clock, or the one that most servers agree on, has never been set. */
  get isSet(): boolean {
    if (!this.#fresh) this.#read();
    return this.#wallMs + (this.#agreedAheadMs ?? 0) >= CLOCK_SET_MS;
  }

  /** True while the wall clock is not believed. */
  get suspect(): boolean {
    return this.#suspect || Boolean(this.#agreedAheadMs);
  }

  /**
   * Like `suspect`, but false if ordinary downtime explains the difference. Append times are correct in that case, so
   * an operator has nothing to do.
   */
  get needsWarning(): boolean {
    const unexplainedMs = this.#wallMs - this.#nowMs - this.#startupGapMs;
    const isDowntime = this.#startupGapMs > 0 && Math.abs(unexplainedMs) <= CLOCK_JUMP_MS;
    return (this.#suspect && !isDowntime) || Boolean(this.#agreedAheadMs);
  }

  /** The latest `passedMs` at which a record with this append time was written, if the clock was right then. */
  passedAt(appendTimeMs: number): number {
    if (this.#agreedAheadMs === null) return this.passedMs();
    let atMs = this.passedMsMax() - Math.max(0, this.nowMs() - appendTimeMs - this.steppedSinceMs(appendTimeMs));
    // After a step back, the same times occur again, so the later reading counts.
    const { fromMs, toMs, passedMs } = this.#lateStamps;
    if (appendTimeMs >= fromMs && appendTimeMs <= toMs) atMs = Math.max(atMs, passedMs);
    for (const earlier of this.#earlierLateStamps) {
      if (appendTimeMs >= earlier.fromMs && appendTimeMs <= earlier.toMs) atMs = Math.max(atMs, earlier.passedMs);
    }
    return atMs;
  }

  /** How far `nowMs` has stepped ahead since this stamp without time passing. */
  steppedSinceMs(stampMs: number): number {
    if (!this.#fresh) this.#read();
    return this.#dateSteps.sinceMs(stampMs);
  }

  /** The time that has certainly passed since `stampMs` returned this stamp, on this node or another. */
  ageMs(stampMs: number): number {
    const ageMs = this.passedMs() - this.passedAt(stampMs);
    // A more recent stamp was made after the gap.
    if (this.#agreedGap === null || ageMs <= STARTUP_GAP_MS_MAX) return ageMs;
    return Math.max(0, ageMs - this.#agreedGap.lengthMs);
  }

  /** What the next process starts from. */
  store(): StoredTime {
    this.observe();
    return {
      nowMs: Math.floor(this.#nowMs + (this.#agreedStepBack?.lengthMs ?? 0)),
      passedMs: Math.ceil(this.#passedMs),
      putBackMs: Math.ceil(this.#putBackMs),
      doubt: this.#doubt.store(),
      lateStamps: this.#lateStamps,
      vagueSinceMs: Math.floor(this.#vagueSinceMs),
      silentLeftMs: Math.ceil(this.#silentLeftMs),
      hiddenStepBack: this.#hiddenStepBack,
      earlierLateStamps: this.#earlierLateStamps,
      followedGapMs: Math.max(0, Math.floor(this.#startupGapMs)),
      pendingStepsMs: Math.ceil(this.#pendingSteps.lengthMs),
      dateSteps: this.#dateSteps.store(),
      agreedGap: this.#agreedGap ?? undefined,
    };
  }

  /** Makes the next caller read the clocks again, so that no delay starts before its request has arrived. */
  invalidate(): void {
    this.#fresh = false;
  }

  /** Reads both clocks now; called at each tick of the node. */
  observe(): void {
    this.#askServers();
    this.#read();
  }

  #askServers(): void {
    this.#servers = this.serverClocks();
    const aheadMs = this.#servers === null ? 0 : agreedAheadMs(this.#servers);
    if (aheadMs && !this.#agreedAheadMs) this.onOutvoted?.(-aheadMs);
    this.#agreedAheadMs = aheadMs;
  }

  #read(): void {
    const wall = Math.floor(this.#clock.wallMs());
    const monotonic = this.#clock.monotonicMs();
    const ranMs = ranBetween(wall - this.#wallMs, monotonic - this.#monotonicMs);
    this.#wallMs = wall;
    this.#monotonicMs = monotonic;
    this.#nowMs += ranMs;
    this.#passedMs += ranMs;
    this.#doubt.run(ranMs);
    this.#listen(wall, ranMs);
    // An election may be quicker than a tick, and its first entry is stamped.
    if (this.#servers !== null && this.#source !== 'agreed') this.#askServers();
    if (this.#servers === null) this.#compare(wall);
    else this.#followServers(wall, this.#servers);
    if (!this.#fresh) {
      this.#fresh = true;
      this.#defer(this.#endTurn);
    }
  }

  /**
   * Notes whether the wall clock can tell how much time has passed: not if it was never set, or shows a time before the
   * believed one.
   */
  #listen(wall: number, ranMs: number): void {
    if (wall >= CLOCK_SET_MS && wall - this.#nowMs >= -CLOCK_JUMP_MS) {
      this.#vagueLeftMs = Math.max(0, this.#vagueLeftMs - ranMs);
      this.#silentLeftMs = Math.max(0, this.#silentLeftMs - ranMs);
      return;
    }
    if (this.#vagueLeftMs === 0) this.#vagueSinceMs = this.#passedMs;
    this.#vagueLeftMs = this.#silentLeftMs = Math.max(CLOCK_SUSPECT_MS, this.#silentLeftMs - ranMs);
  }

  /** The first agreed time counts at once. Later jumps have to last, because all servers may have one wrong source. */
  #followServers(wall: number, clocks: ServerClocks): void {
    const agreedMs = this.#agreedAheadMs === null ? 0 : wall + this.#agreedAheadMs;
    if (agreedMs >= CLOCK_SET_MS) {
      if (this.#source !== 'agreed') this.#adopt(agreedMs);
      return this.#compare(agreedMs);
    }
    this.#aheadMs = 0;
    this.#doubt.clear();
    if (this.#source !== 'guess') return;
    // In doubt the earlier clock counts: a stamp that is too late can never be taken back.
    for (const ms of clocks) if (ms !== null && wall + ms >= CLOCK_SET_MS) this.#nowMs = Math.min(this.#nowMs, wall + ms + CLOCKS_AGREE_MS);
  }

  #adopt(agreedMs: number): void {
    const lengthMs = agreedMs - this.#nowMs;
    if (lengthMs > STARTUP_GAP_MS_MAX) this.#agreedGap = { lengthMs, untilMs: this.#passedMs + CLOCK_SUSPECT_MS };
    // The stored time may be the wrong one, and a stamp that is years ahead would never expire.
    if (this.#source === 'kept' && -lengthMs > CLOCK_JUMP_MS && -lengthMs <= STARTUP_GAP_MS_MAX) {
      this.#agreedStepBack = { lengthMs: -lengthMs, untilMs: this.#passedMs + CLOCK_SUSPECT_MS };
    }
    if (lengthMs < 0) this.#dateSteps.add(agreedMs, lengthMs);
    this.#nowMs = agreedMs;
    this.#source = 'agreed';
  }

  #compare(wall: number): void {
    // The first date of a clock that was not set is believed at once, and no time has passed by it.
    if (this.#nowMs < CLOCK_SET_MS) this.#nowMs = wall;
    const aheadMs = wall - this.#nowMs;
    const isSet = wall >= CLOCK_SET_MS;
    if (isSet && this.#servers === null) {
      const sleptMs = this.#pendingSteps.see(aheadMs);
      if (sleptMs <= FOLLOWED_GAP_MS_MAX) this.#startupGapMs += sleptMs;
    }
    if (Math.abs(aheadMs) <= CLOCK_JUMP_MS) {
      const passedMs = this.#passedMs;
      this.#move(aheadMs);
      if (this.#vagueLeftMs > 0 && this.#passedMs > passedMs) this.onLateStep?.(this.#vagueSinceMs, this.#passedMs - passedMs);
      this.#believe();
      return;
    }
    this.#aheadMs = isSet ? aheadMs : 0;
    const stepMs = isSet ? this.#doubt.see(aheadMs) : 0;
    if (stepMs !== 0) {
      const toMs = this.#nowMs;
      this.#move(stepMs);
      if (this.#lateStamps.toMs >= 0) this.#earlierLateStamps = [this.#lateStamps, ...this.#earlierLateStamps].slice(0, EARLIER_LATE_STAMPS_MAX);
      this.#doubt.moved(stepMs);
      this.#aheadMs -= stepMs;
      // The stamps may also have been made after a later downtime, which is still in doubt.
      const passedMs = Math.ceil(this.#passedMs + this.#passingMsMax(this.#aheadMs));
      this.#lateStamps = { fromMs: Math.floor(toMs - 2 * CLOCK_SUSPECT_MS), toMs: Math.ceil(toMs), passedMs };
      this.#startupGapMs = Math.max(0, this.#startupGapMs - Math.max(0, stepMs));
    }
    if (Math.abs(wall - this.#nowMs) <= CLOCK_JUMP_MS) this.#believe();
    else if (!this.#suspect) {
      this.#suspect = true;
      this.onSuspect?.(aheadMs);
    }
  }

  #believe(): void {
    if (this.#agreedGap !== null && this.#passedMs >= this.#agreedGap.untilMs) this.#agreedGap = null;
    if (this.#agreedStepBack !== null && this.#passedMs >= this.#agreedStepBack.untilMs) this.#agreedStepBack = null;
    this.#startupGapMs = 0;
    this.#aheadMs = 0;
    this.#doubt.clear();
    if (!this.#suspect) return;
    this.#suspect = false;
    // A downtime that was in doubt may have been a wrong date.
    const settled = (stamps: LateStamps): LateStamps => ({ ...stamps, passedMs: Math.min(stamps.passedMs, Math.ceil(this.#passedMs)) });
    this.#lateStamps = settled(this.#lateStamps);
    this.#earlierLateStamps = this.#earlierLateStamps.map(settled);
    this.onSuspect?.(0);
  }

  /** Moves the believed time by a step, and the passed time as far as the step means that time has passed. */
  #move(stepMs: number): void {
    this.#nowMs += stepMs;
    const passingMs = this.#passingMs(stepMs);
    this.#passedMs += passingMs;
    this.#pendingSteps.moved(stepMs);
    this.#dateSteps.add(this.#nowMs, stepMs - passingMs);
    this.#putBackMs = Math.max(0, this.#putBackMs - (stepMs - passingMs));
    if (passingMs > 0 && this.#hiddenStepBack !== undefined) this.#undoHiddenStepBack(this.#hiddenStepBack, passingMs);
  }

  #undoHiddenStepBack({ sinceMs, lengthMs }: HiddenStepBack, passingMs: number): void {
    this.#hiddenStepBack = passingMs < lengthMs ? { sinceMs, lengthMs: lengthMs - passingMs } : undefined;
    this.onLateStep?.(sinceMs, Math.min(passingMs, lengthMs));
  }

  /**
   * How much time has passed by a move of the wall clock: none by a step while the node ran, none when the clock was
   * put back, and none when that is undone. A move far smaller than that undoes nothing: the machine slept.
   */
  #passingMs(movedMs: number): number {
    if (this.#servers !== null) return 0;
    const stepMs = movedMs - this.#pendingSteps.lengthMs;
    if (stepMs > CLOCK_JUMP_MS && stepMs * 2 < this.#putBackMs) return stepMs;
    return Math.max(0, stepMs - this.#putBackMs);
  }

  /** The most that a lead can add to the passed time. It may count in parts that are too small to undo a step back. */
  #passingMsMax(aheadMs: number): number {
    return this.#servers === null ? Math.max(0, aheadMs - this.#pendingSteps.lengthMs) : 0;
  }
}

/** The time between two readings. If the monotonic clock jumps ahead of the wall clock, the wall clock counts. */
function ranBetween(wallMs: number, monotonicMs: number): number {
  return wallMs >= 0 && monotonicMs - wallMs > CLOCK_JUMP_MS ? wallMs : monotonicMs;
}

/** Readings are kept in spans of this length. */
const SPAN_MS = 10_000;

/** Between two readings at most this time counts, because a process that stood still has not watched the clock. */
const WATCHED_MS_MAX = 60_000;

/** [how long ago it began, how far the clock was ahead at least, at most], in milliseconds. */
export type SeenSpan = readonly [agoMs: number, leastMs: number, mostMs: number];

interface Span {
  readonly sinceMs: number;
  leastMs: number;
  mostMs: number;
}

/**
 * What a wall clock that is not believed has shown lately, and the step on which its readings agree.
 *
 * Invariant: a step counts only when every reading of the last ten minutes was at least that far off, to the same side.
 * So each jump has to last: a machine that sleeps every few minutes is behind by what it slept in the last ten, and a
 * clock that came back has never counted.
 */
export class ClockDoubt {
  /** Time for which clocks were watched. */
  #watchedMs = 0;
  #spans: Span[];

  constructor(seen: readonly SeenSpan[]) {
    this.#spans = seen.map(([agoMs, leastMs, mostMs]) => ({ sinceMs: -agoMs, leastMs, mostMs }));
  }

  /** How far the clock was ahead at most. */
  get mostMs(): number {
    let most = -Infinity;
    for (const span of this.#spans) most = Math.max(most, span.mostMs);
    return most;
  }

  /** Time goes on. */
  run(ms: number): void {
    this.#watchedMs += Math.min(ms, WATCHED_MS_MAX);
  }

  /** Notes how far the clock is ahead now, and returns the step that counts from now on; 0 = none. */
  see(aheadMs: number): number {
    const last = this.#spans[this.#spans.length - 1];
    if (last !== undefined && this.#watchedMs - last.sinceMs < SPAN_MS) {
      last.leastMs = Math.min(last.leastMs, aheadMs);
      last.mostMs = Math.max(last.mostMs, aheadMs);
      return 0;
    }
    this.#spans.push({ sinceMs: this.#watchedMs, leastMs: aheadMs, mostMs: aheadMs });
    const fromMs = this.#watchedMs - CLOCK_SUSPECT_MS;
    while (this.#spans.length > 1 && this.#spans[1]!.sinceMs <= fromMs) this.#spans.shift();
    if (this.#spans[0]!.sinceMs > fromMs) return 0;
    const least = Math.min(...this.#spans.map(({ leastMs }) => leastMs));
    return least > 0 ? least : Math.min(0, this.mostMs);
  }

  /** The believed time has moved by `stepMs`. */
  moved(stepMs: number): void {
    for (const span of this.#spans) {
      span.leastMs -= stepMs;
      span.mostMs -= stepMs;
    }
  }

  /** The clock is where it should be. */
  clear(): void {
    if (this.#spans.length > 0) this.#spans = [];
  }

  store(): SeenSpan[] {
    return this.#spans.map(({ sinceMs, leastMs, mostMs }) => [Math.floor(this.#watchedMs - sinceMs), Math.round(leastMs), Math.round(mostMs)]);
  }
}
