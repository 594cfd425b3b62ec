// What a leader knows about one other replica of the group.
//
//            ack                       unreachable / rejected
//   probe ─────────► replicate ─────────────────────────────► probe
//     │ needs entries that are compacted away      ▲ caught up / failed
//     └──────────────────────► snapshot ───────────┘
//
// probe: the leader sends one Append at a time until it knows where the logs agree. replicate: it sends many at once,
// and `next` runs ahead of the acks. snapshot: it sends only heartbeats. This file sends nothing (replicate.ts).
// Invariant: match < next, and `match` only grows, because it is on the peer's disk (a replica that lost its disk comes
// back under another id).
import { assert } from '../wire/assert.ts';
import type { Member } from './config.ts';
import type { RaftSettings } from './settings.ts';
import type { Index } from './types.ts';

export type ProgressState = 'probe' | 'replicate' | 'snapshot';

export class Progress {
  readonly member: Member;
  voter: boolean;
  state: ProgressState = 'probe';
  /** Highest entry known to be on its disk and to agree with ours. */
  match: Index = 0;
  /** Next entry to send. */
  next: Index;
  /** What was committed when the last probe ended. As far as it lacks that, it is catching up. */
  backlogTo: Index = 0;
  /** In probe: an Append is under way; the next one waits for its answer or for a heartbeat's. */
  probeSent = false;
  /** Send an Append even without new entries, to learn where the logs agree. */
  wantsEmpty = true;
  readonly inflight: Inflight;

  /** When it was last heard in this term, on the clock that counts real elapsed time. */
  heardAtMs: number;
  /** When the last Append left for it, or was answered. */
  exchangedAtMs: number;
  /** Its commit index as it told us, and the highest we have sent it. */
  commitIndex: Index = 0;
  commitSent: Index = 0;
  /** Readers wait there for a commit: tell it at once instead of with the next heartbeat. */
  wantsCommit = false;
  /** It has everything and has accepted sleep: the digest between the two nodes replaces its heartbeats. */
  idle = false;

  /**
   * The newest heartbeat round it answered; its last read that waits for a round, and its last read in the current one.
   */
  readAcked = 0;
  readWaiting = 0;
  readInRound = 0;
  readIncarnation = 0;

  /** Thesis §4.2.1: replication to a newcomer in rounds; a short last round means caught up. */
  roundTarget: Index;
  roundStartedMs: number;
  roundWasShort = false;

  constructor(member: Member, voter: boolean, lastIndex: Index, nowMs: number, settings: RaftSettings) {
    this.member = member;
    this.voter = voter;
    this.next = lastIndex + 1;
    this.heardAtMs = nowMs;
    this.exchangedAtMs = nowMs;
    this.roundTarget = lastIndex;
    this.roundStartedMs = nowMs;
    this.inflight = new Inflight(settings.inflightSizeMax, settings.inflightCountMax);
  }

  becomeProbe(next: Index): void {
    assert(next > this.match, 'the next entry lies behind the matching one');
    this.state = 'probe';
    this.next = next;
    this.probeSent = false;
    this.wantsEmpty = true;
    this.inflight.clear();
  }

  becomeReplicate(): void {
    this.state = 'replicate';
    this.next = this.match + 1;
    this.probeSent = false;
    this.inflight.clear();
  }

  becomeSnapshot(): void {
    this.state = 'snapshot';
    this.wantsEmpty = false;
    this.inflight.clear();
  }

  /** Takes an ack; true when it says something new. */
  advance(match: Index): boolean {
    this.inflight.freeUpTo(match);
    if (match + 1 > this.next) this.next = match + 1;
    if (match <= this.match) return false;
    this.match = match;
    return true;
  }

  /** Closes a round of catching up when its target is reached, and opens the next one. */
  closeRound(lastIndex: Index, nowMs: number, shortMs: number): void {
    if (this.match < this.roundTarget) return;
    this.roundWasShort = nowMs - this.roundStartedMs <= shortMs;
    this.roundTarget = lastIndex;
    this.roundStartedMs = nowMs;
  }
}

/**
 * The Appends that a follower has not acknowledged yet: their last indexes and sizes, oldest first, in a ring that
 * doubles up to a bound. The bound limits what a slow follower keeps in memory and on the wire (pipelining, thesis
 * §10.2.1).
 */
export class Inflight {
  /** Bytes under way. */
  size = 0;
  count = 0;
  #lasts: Float64Array = new Float64Array(8);
  #sizes: Float64Array = new Float64Array(8);
  #head = 0;
  readonly #sizeMax: number;
  readonly #countMax: number;

  constructor(sizeMax: number, countMax: number) {
    this.#sizeMax = sizeMax;
    this.#countMax = countMax;
  }

  /** True when nothing more may be sent. One Append may overshoot the byte bound. */
  get full(): boolean {
    return this.count >= this.#countMax || this.size >= this.#sizeMax;
  }

  add(lastIndex: Index, size: number): void {
    assert(!this.full, 'the window has room for what is sent');
    if (this.count === this.#lasts.length) this.#grow();
    const at = (this.#head + this.count) & (this.#lasts.length - 1);
    this.#lasts[at] = lastIndex;
    this.#sizes[at] = size;
    this.count++;
    this.size += size;
  }

  /** Everything up to `match` has arrived. */
  freeUpTo(match: Index): void {
    while (this.count > 0 && this.#lasts[this.#head]! <= match) {
      this.size -= this.#sizes[this.#head]!;
      this.#head = (this.#head + 1) & (this.#lasts.length - 1);
      this.count--;
    }
  }

  clear(): void {
    this.#head = 0;
    this.count = 0;
    this.size = 0;
  }

  #grow(): void {
    const lasts = new Float64Array(this.#lasts.length * 2);
    const sizes = new Float64Array(this.#lasts.length * 2);
    for (let i = 0; i < this.count; i++) {
      const from = (this.#head + i) & (this.#lasts.length - 1);
      lasts[i] = this.#lasts[from]!;
      sizes[i] = this.#sizes[from]!;
    }
    this.#lasts = lasts;
    this.#sizes = sizes;
    this.#head = 0;
  }
}
