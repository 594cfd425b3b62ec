// Passes messages of other nodes to the groups that they are for, or to the watch over idle groups. A message for a
// closed log opens it.
//
// Invariant: messages are not trusted. Whatever is no message, or is for no log of this node, is counted and dropped.
import { FIRST_WATCH_KIND } from '../peers/watch.ts';
import type { PeerWatch } from '../peers/watch.ts';
import { kindOf, logUidOf, messageEnd } from '../raft/codec.ts';
import type { Replicas } from './logs/replicas.ts';

/** A message waits this long for its log to open. After that the sender has repeated it. */
const WAIT_MS = 1_000;

export class PeerInbox {
  dropped = 0;
  readonly #replicas: Replicas;
  readonly #watch: PeerWatch;
  /** Reading the clock begins a turn, and the digests of an idle node need none. */
  readonly #monotonicMs: () => number;

  constructor(replicas: Replicas, watch: PeerWatch, monotonicMs: () => number) {
    this.#monotonicMs = monotonicMs;
    this.#replicas = replicas;
    this.#watch = watch;
  }

  /** Takes a frame, which holds any number of whole messages. The buffer is kept until its entries are written. */
  receive(frame: Buffer): void {
    for (let at = 0; at < frame.length; ) {
      const end = messageEnd(frame, at);
      if (end === -1) {
        this.dropped++;
        return;
      }
      if (kindOf(frame, at) >= FIRST_WATCH_KIND) this.#watch.receive(frame.subarray(at, end));
      else this.#deliver(logUidOf(frame, at), frame.subarray(at, end), this.#monotonicMs());
      at = end;
    }
  }

  #deliver(logUid: string, message: Buffer, nowMs: number): void {
    const slot = this.#replicas.get(logUid);
    if (slot === null) {
      this.dropped++;
      return;
    }
    // A replica that is being closed still gets messages, because it waits until its proposals are decided.
    const replica = slot.replica ?? slot.upkeep?.replica ?? null;
    if (replica !== null) return replica.group.receive(message);
    this.#replicas.opener.whenOpen(slot, {
      deadlineMs: nowMs + WAIT_MS,
      run: (log) => log.group.receive(message),
      fail: () => void this.dropped++,
    });
  }
}
