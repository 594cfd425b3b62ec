// Follows the output of a task's job as server-sent events, and reports how the job ended.
//
// The outcome comes from the job's group, because no worker can write a last record for a job that is canceled or
// whose last attempt is killed. The reader polls for it: in a cluster, a waiting JOB_STATUS would occupy one of
// the forwarded waits that workers need for their claims.
//
// Invariants: `end` follows all output that was stored before the job ended. No event contains the job's input,
// checkpoints, result or error.
import { setTimeout as sleep } from 'node:timers/promises';
import { OUTCOME_OF_JOB_NAMES } from '../../wire/groups/described-groups.ts';
import { ErrorCode, hasCode, tryOr } from '../../wire/errors.ts';
import { type AppendedJobRef, decodeJobId, JobIdError } from '../../wire/groups/job-id.ts';
import { JobOutcome } from '../../wire/groups/job-outcomes.ts';
import type { FetchKeyResponse } from '../../wire/keys.ts';
import { NONE } from '../../wire/limits.ts';
import { JOB_STATUS } from '../../wire/operations/outcomes.ts';
import { From } from '../../wire/ops.ts';
import { journalLogOf, outputKeyOf, outputTypeOf, TASK_GROUP } from '../../wire/groups/task-format.ts';
import type { Call } from '../call.ts';
import { WORK_MS_MAX } from '../deadlines.ts';
import { HttpError } from '../http-error.ts';
import { prepareToSend, respondWithEvents, sendNextPage } from '../logs/event-response.ts';
import { lastEventIdOf, openReader } from '../logs/key-events.ts';
import { type KeyReader, type ReadQuery, visitPage } from '../logs/key-reader.ts';
import { COMMENT, isOpen } from '../readers/event-wait.ts';
import { formatOffset } from '../streams/stream-offset.ts';

/** The outcome is checked after this long without output. The interval doubles while the job stays quiet. */
const CHECK_MS_MIN = 250;
const CHECK_MS_MAX = 4_000;

export function sendJobEvents(call: Call, id: string, query: ReadQuery): Promise<void> {
  return respondWithEvents(call, () => new JobEvents(call, jobOf(id), query).send());
}

function jobOf(id: string): AppendedJobRef {
  const job = tryOr(() => decodeJobId(id), null, JobIdError);
  if (job?.kind === 'appended') return job;
  throw new HttpError(400, "a link to a job must contain the permanent id from the job's status");
}

class JobEvents {
  readonly #call: Call;
  readonly #job: AppendedJobRef;
  readonly #query: ReadQuery;
  #reader: KeyReader | null = null;
  /** Whether the client has received a reset. Events have ids only from then on. */
  #hasBegun: boolean;
  /** Whether values were skipped because the reset before them has been trimmed. */
  #hasSkipped = false;
  #isAtEnd = false;
  #waitMs = 0;

  constructor(call: Call, job: AppendedJobRef, query: ReadQuery) {
    this.#call = call;
    this.#job = job;
    this.#query = { ...query, from: { from: From.EARLIEST } };
    this.#hasBegun = lastEventIdOf(call, query) !== '';
  }

  /** Resolves when the job ends, the client disconnects, its link expires or the server shuts down. */
  async send(): Promise<void> {
    const call = this.#call;
    do {
      call.willWait(CHECK_MS_MAX + WORK_MS_MAX);
      const outcome = await this.#outcome();
      this.#reader ??= await this.#openOutput();
      if (call.request.method === 'HEAD') return void prepareToSend(call);
      if (outcome !== JobOutcome.NONE) return this.#finish(OUTCOME_OF_JOB_NAMES[outcome]);
      while (await this.#sendNext(this.#waitMs)) {
        if (!isOpen(call)) return;
        this.#waitMs = CHECK_MS_MIN;
      }
      this.#waitMs = Math.min(2 * this.#waitMs || CHECK_MS_MIN, CHECK_MS_MAX);
    } while (isOpen(call));
  }

  async #outcome(): Promise<JobOutcome> {
    const { logs, log } = this.#call;
    const { logUid, offset } = this.#job;
    const job = { log, logUid: Buffer.from(logUid, 'hex'), group: TASK_GROUP, offset, letterOffset: NONE };
    return (await logs.invoke(JOB_STATUS, { ...job, waitMs: 0 })).outcome;
  }

  /** Resolves with null until a worker has created the journal and its index. */
  async #openOutput(): Promise<KeyReader | null> {
    const log = journalLogOf(this.#call.log);
    const key = Buffer.from(outputKeyOf(this.#job.logUid, this.#job.offset));
    try {
      if (!(await this.#call.logs.confirmedState({ log })).keyIndex && !this.#hasBegun) return null;
    } catch (error) {
      if (hasCode(error, ErrorCode.LOG_NOT_FOUND) && !this.#hasBegun) return null;
      throw error;
    }
    return openReader(this.#call, log, { key, hidesStreams: true }, this.#query);
  }

  async #finish(state: string): Promise<void> {
    this.#reader?.requireLatest();
    do {
      await this.#sendNext(0);
      if (!isOpen(this.#call)) return;
    } while (this.#reader !== null && !this.#isAtEnd);
    const end = { state, trimmed: this.#hasSkipped && !this.#hasBegun };
    await this.#call.write([Buffer.from(`event: end\ndata:${JSON.stringify(end)}\n\n`)]);
  }

  /** Resolves with false if there was no output within `waitMs`. */
  async #sendNext(waitMs: number): Promise<boolean> {
    const call = this.#call;
    const reader = this.#reader;
    if (reader !== null) {
      this.#isAtEnd = false;
      return sendNextPage(call, reader, waitMs, (page) => this.#encode(reader.state.logUid, page));
    }
    call.willWait(waitMs + WORK_MS_MAX);
    // A shutdown cannot interrupt this wait, so it is short.
    await sleep(Math.min(waitMs, 2 * CHECK_MS_MIN));
    if (prepareToSend(call)) await call.write([COMMENT]);
    return false;
  }

  #encode(logUid: Buffer, page: FetchKeyResponse): Buffer {
    this.#isAtEnd = page.nextOffset >= page.committedEnd;
    const idField = (offset = page.nextOffset): string => `id:${formatOffset(logUid, offset)}\n\n`;
    let text = '';
    visitPage(page, (record, index) => {
      const type = outputTypeOf(record.headers());
      const id = idField(page.records[index + 1]?.offset);
      if (type === 'reset') {
        // The reset discards the earlier events of this page, so the client does not need them.
        text = `event: reset\ndata:null\n${id}`;
        this.#hasBegun = true;
      } else if (type === 'value' && this.#hasBegun) {
        // A line break would end the field. In JSON it can only be whitespace.
        text += `data:${String(record.value()).replace(/[\r\n]/g, ' ')}\n${id}`;
      } else if (type === 'value') this.#hasSkipped = true;
    });
    // An id without an event keeps a quiet client's position inside the retained log.
    return this.#hasBegun ? Buffer.from(text || idField()) : COMMENT;
  }
}
