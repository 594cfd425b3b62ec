// The open questions of one connection to another node. An error says whether the other node may have got the question,
// because then it may have done what it was asked for.
//
// Invariant: every question ends once: with its answer, at its deadline, or with the connection.

/** Unanswered questions of one connection. Reads that wait take up to one for each log of the other node, and 640 more. */
export const CALLS_MAX = 2048;

/** A question without an answer; `message` says why. */
export class CallError extends Error {
  override name = 'CallError';
  /** The other node may have got the question, and done what it says. */
  readonly maybeDone: boolean;

  constructor(message: string, maybeDone: boolean) {
    super(message);
    this.maybeDone = maybeDone;
  }
}

interface Call {
  readonly deadlineMs: number;
  resolve(answer: Buffer): void;
  reject(error: CallError): void;
}

export class Calls {
  readonly #open = new Map<number, Call>();
  #lastId = 0;

  get full(): boolean {
    return this.#open.size >= CALLS_MAX;
  }

  get none(): boolean {
    return this.#open.size === 0;
  }

  /** `begin` sends the question under the id that it is given. */
  ask(deadlineMs: number, begin: (id: number) => void): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      this.#lastId = (this.#lastId + 1) >>> 0;
      this.#open.set(this.#lastId, { deadlineMs, resolve, reject });
      begin(this.#lastId);
    });
  }

  /** `failure` is what the other node says instead of an answer; null = it has one. */
  answered(id: number, answer: Buffer, failure: string | null): void {
    const call = this.#open.get(id);
    // The question has ended at its deadline.
    if (call === undefined) return;
    this.#open.delete(id);
    if (failure === null) call.resolve(answer);
    else call.reject(new CallError(failure, true));
  }

  tick(nowMs: number): void {
    for (const [id, call] of this.#open) {
      if (nowMs < call.deadlineMs) continue;
      this.#open.delete(id);
      call.reject(new CallError('the other node did not answer in time', true));
    }
  }

  /** The connection has ended. */
  end(): void {
    const lost = [...this.#open.values()];
    this.#open.clear();
    for (const call of lost) call.reject(new CallError('the connection to the other node was lost', true));
  }
}
