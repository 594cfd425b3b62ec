// The PRODUCEs of one connection to one log, while this node does not simply take them itself: another node leads the
// log, or nobody does. It decides what is sent to whom, when, and in which order the client hears of it.
//
// What comes in one turn makes a bundle. Bundles go to a leader over a *channel*, numbered from 0. The leader takes a
// number only after the one before it, and once it has refused one it takes nothing more of that channel (guests.ts). So
// what was refused can be sent again, to whoever leads then, and stays in order.
//
// Invariants (docs/protocol.md §13.5):
// - All that is under way is with one leader, in one term. The next bundles go to another one only once these are answered
//   or given up: what the older leader may still append then lies before them in the log, or is gone (Raft §5.4).
// - An answer without OUTCOME_UNKNOWN is given only to what no leader has taken, or what its leader has refused.
// - Each PRODUCE is answered once, in the order in which they came.
import { Writer } from '../../wire/bytes.ts';
import { ErrorCode } from '../../wire/errors.ts';
import type { ErrorOptions, LeaderHint } from '../../wire/errors.ts';
import { optionsOfField } from '../../wire/partitions.ts';

/** Who leads a log. */
export interface Leader {
  /** 32 hex digits. */
  readonly nodeId: string;
  /** 0 = not known here. */
  readonly term: number;
}

/** What waits for a leader is answered NO_LEADER after this time. Elections are over by then. */
export const LEADERLESS_MS = 3_000;
/**
 * A leader that was replaced has this long to answer what it has. One that is well does so as soon as it hears of the new
 * one; others are dead, or cut off.
 */
export const REPLACED_MS = 150;
/** Bytes of requests after which a new bundle is begun. */
const BUNDLE_SIZE = 256 * 1024;
/** The deadlines in a bundle lie so close together that one stands for all. */
const BUNDLE_MS = 50;

/** One PRODUCE. With a `code` it is refused, whoever leads, and only waits for its turn. */
export interface Entry {
  readonly id: number;
  readonly code: ErrorCode | 0;
  /** What is to blame; with OVERLOADED the message. */
  readonly field: string | null;
  /** With OVERLOADED when to try again. */
  readonly detail: number;
}

export function optionsOfRefusal({ code, field, detail }: Entry, leader: LeaderHint | undefined): ErrorOptions {
  if (code === ErrorCode.OVERLOADED) return { message: field ?? '', retryAfterMs: detail };
  return field === null ? { leader } : optionsOfField(field);
}

/** PRODUCEs that are sent, refused and sent again together. */
export class Bundle {
  readonly entries: Entry[] = [];
  /** Those without a code: u32 size and payload of each. */
  readonly requests = new Writer();
  /** Monotonic milliseconds: when it was begun, and when its time is over. The latter never goes down within a lane. */
  readonly sinceMs: number;
  readonly deadlineMs: number;
  /** Over which it was sent; 0 = no leader has it. */
  channel = 0;
  /** The leader's answers; null = there are none yet, empty = nobody will say what became of it. */
  answers: Buffer | null = null;
  /** The client has its answers already, because the time was over. */
  isTold = false;

  constructor(sinceMs: number, deadlineMs: number) {
    this.sinceMs = sinceMs;
    this.deadlineMs = deadlineMs;
  }
}

const NO_ANSWERS = Buffer.alloc(0);

function isSameLeader(one: Leader, other: Leader | null): boolean {
  return one.nodeId === other?.nodeId && one.term === other.term;
}

export abstract class Lane {
  /** In order of arrival: first those that are under way, then those that wait. */
  readonly #bundles: Bundle[] = [];
  #sent = 0;
  /** Where they are. */
  #leader: Leader | null = null;
  #channel = 0;
  #number = 0;
  /** So many may be under way. A refusal takes back all later ones too, so the number then starts at one and grows with each answer. */
  #sentMax = Infinity;
  /** Those that have refused one are asked again after a tick, others at once. Without a connection a refusal takes no time. */
  readonly #refusers: Leader[] = [];
  /** When it was last seen that nobody has replaced it. */
  #currentMs = 0;

  /** Null = nobody takes PRODUCEs now. */
  protected abstract leader(): Leader | null;
  protected abstract isHere(leader: Leader): boolean;
  /** Not 0, and never given out before. */
  protected abstract newChannel(): number;
  /** Resolves with the answers, or with null when the leader has refused it or certainly did not get it. */
  protected abstract send(bundle: Bundle, leader: Leader, channel: number, number: number): Promise<Buffer | null>;
  /** This node's replica takes it over. */
  protected abstract take(bundle: Bundle): void;
  /** Tells the client. `code` is for those that have no answer. */
  protected abstract tell(bundle: Bundle, answers: Buffer, code: ErrorCode): void;

  /** Nothing waits or is under way, so the next PRODUCE may go straight to a replica that leads here. */
  get isEmpty(): boolean {
    return this.#bundles.length === 0;
  }

  /** The payload is copied. `goOn` is to be called at the end of the turn. */
  add(entry: Entry, nowMs: number, deadlineMs: number, payload: Buffer): void {
    let bundle = this.#bundles[this.#bundles.length - 1];
    if (bundle === undefined || bundle.channel !== 0 || deadlineMs - bundle.deadlineMs > BUNDLE_MS || bundle.requests.length >= BUNDLE_SIZE) {
      bundle = new Bundle(nowMs, deadlineMs);
      this.#bundles.push(bundle);
    }
    bundle.entries.push(entry);
    if (entry.code === 0) bundle.requests.bytes(payload);
  }

  /** Sends what may be sent now. To be called when another leader is known, too. */
  goOn(): void {
    if (this.#sent === this.#bundles.length) return;
    const leader = this.leader();
    if (leader === null) return;
    const isSame = isSameLeader(leader, this.#leader);
    // Over a new channel nothing may overtake what is still under way over the one before it: that may be refused, too.
    if (this.#sent > 0 && (!isSame || this.#channel === 0)) return;
    for (const refuser of this.#refusers) if (isSameLeader(leader, refuser)) return;
    if (!isSame) this.#channel = 0;
    this.#leader = leader;
    if (this.isHere(leader)) return this.#bundles.splice(0).forEach((bundle) => this.take(bundle));
    if (this.#channel === 0) {
      this.#channel = this.newChannel();
      this.#number = 0;
    }
    while (this.#sent < Math.min(this.#bundles.length, this.#sentMax)) this.#send(this.#bundles[this.#sent++]!, leader);
  }

  #send(bundle: Bundle, leader: Leader): void {
    const channel = this.#channel;
    bundle.channel = channel;
    void this.send(bundle, leader, channel, this.#number++).then((answers) => {
      // Otherwise it was given up, or refused with an earlier one.
      if (bundle.channel !== channel) return;
      if (answers === null) this.#takeBack(this.#bundles.indexOf(bundle));
      else bundle.answers = answers;
      this.#sentMax = answers === null ? 1 : this.#sentMax + 1;
      this.#release();
    });
  }

  /** This one and all later ones are as if they had never been sent: the leader takes none of them. */
  #takeBack(from: number): void {
    for (const bundle of this.#bundles.slice(from, this.#sent)) {
      bundle.channel = 0;
      bundle.answers = null;
      // Nobody waits for it any more.
      if (bundle.isTold) this.#bundles.splice(this.#bundles.indexOf(bundle), 1);
    }
    this.#sent = from;
    this.#channel = 0;
    this.#refusers.push(this.#leader!);
  }

  /** Tells the client what is known, up to the first bundle without an answer. */
  #release(): void {
    while (this.#sent > 0 && this.#bundles[0]!.answers !== null) {
      this.#sent--;
      this.#tell(this.#bundles.shift()!, ErrorCode.LEADERSHIP_LOST);
    }
    this.goOn();
  }

  #tell(bundle: Bundle, code: ErrorCode): void {
    if (!bundle.isTold) this.tell(bundle, bundle.answers ?? NO_ANSWERS, code);
    bundle.isTold = true;
  }

  /** To be called at each tick of the node. */
  tick(nowMs: number): void {
    this.#refusers.length = 0;
    const leader = this.leader();
    const isReplaced = this.#sent > 0 && leader !== null && leader.term > this.#leader!.term && this.#leader!.term > 0;
    if (!isReplaced) this.#currentMs = nowMs;
    else if (nowMs - this.#currentMs >= REPLACED_MS) this.#giveUp();
    this.#expire(nowMs, leader === null);
    this.#release();
  }

  #giveUp(): void {
    for (const bundle of this.#bundles.slice(0, this.#sent)) {
      bundle.channel = -1;
      bundle.answers ??= NO_ANSWERS;
    }
  }

  /** Deadlines never go down, so those whose time is over are the first ones. */
  #expire(nowMs: number, isLeaderless: boolean): void {
    for (let i = 0; i < this.#bundles.length; ) {
      const bundle = this.#bundles[i]!;
      const isLate = nowMs >= bundle.deadlineMs;
      if (!isLate && !(isLeaderless && this.#sent === 0 && nowMs - bundle.sinceMs >= LEADERLESS_MS)) return;
      this.#tell(bundle, isLate ? ErrorCode.TIMEOUT : ErrorCode.NO_LEADER);
      // What a leader may have keeps its place, so that no later one overtakes it.
      if (i < this.#sent) i++;
      else this.#bundles.splice(i, 1);
    }
  }
}
