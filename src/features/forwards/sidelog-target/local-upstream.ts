// The upstream of a forward to `local://LOG`. It appends through the typed service, which passes each request to
// the target's leader, so it needs no address, certificate or token.
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import { NONE } from '../../../wire/limits.ts';
import type { LogRef, Logs } from '../../../wire/session/logs.ts';
import { answerForError } from './append-errors.ts';
import type { CursorAnswer, CursorAppend, SidelogUpstream, UpstreamCursor } from '../upstream.ts';
import { creationAdvice } from '../../../wire/partitions.ts';

const NO_BYTES = Buffer.alloc(0);

export class LocalUpstream implements SidelogUpstream {
  readonly kind = 'sidelog';
  isCompacted = false;
  #target: LogRef;
  #logs: Logs | null = null;

  constructor(log: string) {
    this.#target = { log };
  }

  attach(logs: Logs): void {
    this.#logs = logs;
  }

  identify(): Promise<string> {
    const { log } = this.#target;
    return this.#use(async (logs) => {
      const { logUid, compact } = await logs.confirmedState({ log });
      this.#target = { log, logUid };
      this.isCompacted = compact;
      return logUid.toString('hex');
    });
  }

  cursor(origin: string): Promise<UpstreamCursor | null> {
    const query = { origin, expected: NONE, next: NONE, check: NO_BYTES, batch: NO_BYTES };
    return this.#use(async (logs) => {
      const { cursor, check } = await logs.appendOrigin(this.#target, query);
      return cursor === NONE ? null : { next: cursor, check };
    });
  }

  append(request: CursorAppend): Promise<CursorAnswer> {
    return this.#use(async (logs) => {
      try {
        await logs.appendOrigin(this.#target, { ...request, expected: request.expected ?? NONE });
        return { outcome: 'appended' };
      } catch (error) {
        return answerForError(error, request.batch);
      }
    });
  }

  /** The owner of the typed service ends it, which rejects the requests in flight. */
  close(): void {}

  async #use<T>(work: (logs: Logs) => Promise<T>): Promise<T> {
    const { log } = this.#target;
    try {
      return await work(this.#logs!);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      const create = `${creationAdvice(log)}, and add --compact --retain-time TIME for a compacted log`;
      if (error.status === ErrorCode.LOG_NOT_FOUND)
        throw new Error(`the target log ${log} does not exist: ${create}`);
      throw new Error(`the request to the target log ${log} failed with ${error.code}: ${error.message}`);
    }
  }
}
