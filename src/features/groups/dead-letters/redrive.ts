// Retries the dead letters of an SQS queue by moving them out of its dead-letter queue. A native retry only
// points at the dead letter, which is unsafe here: a dead-letter queue drops what is deleted or purged in it.
//
// Invariant: a message is removed from the dead-letter queue only after its copy in the source is committed.
// A crash between the two steps can duplicate the message, and never loses it.
import { GROUPS } from '../../../replica/modules/groups/groups.ts';
import { ORIGINS } from '../../../replica/modules/forwards/origins.ts';
import { bytesOf } from '../../../replica/records/chunk.ts';
import { describeHandoff, type HandoffTarget, RECORD_HANDOFF } from '../../../serve/handoffs.ts';
import { sourcesOf } from '../../../serve/permissions/sources.ts';
import { ErrorCode, hasCode, nullIf } from '../../../wire/errors.ts';
import { contentOf, QUEUE_GROUP, type RetryDeadResponse } from '../../../wire/groups/groups.ts';
import { isDefaultDeadLog } from '../../../wire/groups/log-names.ts';
import { JobAction, JobState } from '../../../wire/groups/jobs.ts';
import { NONE } from '../../../wire/limits.ts';
import * as ops from '../../../wire/operations/groups.ts';
import type { ResponseOf } from '../../../wire/operation.ts';
import type { LogRef, Logs } from '../../../wire/session/logs.ts';
import type { Dispatcher } from '../dispatcher.ts';
import type { Leader } from '../leader.ts';
import type { OwnLetter } from './letters.ts';
import { appendCopies } from './move.ts';
import type { Progress } from '../search/progress.ts';
import { wrongState } from './waiting-letters.ts';

/** A request starts no further move after this time, so that it responds before its deadline. */
const MOVE_MS_MAX = 10_000;
/** Dead letters that a request holds in memory at once. */
const PAGE_LETTERS = 16;

type MoveResult = 'moved' | 'in-flight' | 'gone';

/** True for the group of an SQS queue whose dead-letter log is not the default one. */
export function hasRedrivePolicy({ replica }: Leader, { group }: Dispatcher): boolean {
  if (group.name !== QUEUE_GROUP || !replica.modules.view(GROUPS).isUpgraded) return false;
  return !isDefaultDeadLog(group.settings.deadLog, replica.name, QUEUE_GROUP);
}

/** Runs `work`, or resolves with null if the group's dead-letter log is not a queue. */
export async function withRedrive<T>(
  leader: Leader,
  dispatcher: Dispatcher,
  work: (redrive: Redrive) => Promise<T>,
): Promise<T | null> {
  return leader.service.asServer(async (logs) => {
    const deadQueue = await findQueue(logs, dispatcher.group.settings.deadLog);
    return deadQueue === null ? null : await work(new Redrive(leader, dispatcher, logs, deadQueue));
  });
}

/** Whether this queue may still hold dead letters, or the redrive policy of another queue names it. */
export async function isDeadLetterQueue({ replica, service }: Leader): Promise<boolean> {
  if (sourcesOf(replica).length > 0) return true;
  return service.asServer(async (logs) => {
    for (const source of [...replica.modules.view(ORIGINS).sources]) {
      if ((await configOf(logs, source))?.settings.deadLog === replica.name) return true;
    }
    return false;
  });
}

export async function findQueue(logs: Logs, log: string): Promise<LogRef | null> {
  const config = await configOf(logs, log);
  return config === null ? null : { log, logUid: config.logUid };
}

async function configOf(logs: Logs, log: string): Promise<ResponseOf<typeof ops.GET_GROUP_CONFIG> | null> {
  const config = logs.invoke(ops.GET_GROUP_CONFIG, { log, group: QUEUE_GROUP });
  return config.catch(nullIf(ErrorCode.LOG_NOT_FOUND, ErrorCode.GROUP_NOT_FOUND));
}

class Redrive {
  readonly #leader: Leader;
  readonly #dispatcher: Dispatcher;
  readonly #logs: Logs;
  readonly #deadQueue: LogRef;

  constructor(leader: Leader, dispatcher: Dispatcher, logs: Logs, deadQueue: LogRef) {
    this.#leader = leader;
    this.#dispatcher = dispatcher;
    this.#logs = logs;
    this.#deadQueue = deadQueue;
  }

  /** Moves the oldest `count` messages, or all if `count` is 0. Messages in flight are skipped and stay dead. */
  async moveOldest(count: number, deathsSeen?: number): Promise<RetryDeadResponse> {
    const endNumber = this.#dispatcher.waitingLetters.writtenAsOf(deathsSeen);
    const { nextOffset: end } = await this.#logs.confirmedState(this.#deadQueue);
    const untilMs = this.#leader.nowMs + MOVE_MS_MAX;
    const result = { retried: 0, skipped: 0, left: 0 };
    for await (const letter of this.#waitingLetters()) {
      // Stop at the initial end of the log. Later dead letters may be moved messages that have failed again.
      if (letter.letterOffset >= end || letter.number >= endNumber) break;
      if (result.retried === (count || Infinity) || this.#leader.nowMs >= untilMs) {
        result.left = end - letter.letterOffset;
        break;
      }
      result[(await this.#move(letter)) === 'moved' ? 'retried' : 'skipped']++;
    }
    await this.recount();
    return result;
  }

  /** Stops counting the oldest dead letters as waiting if they have left the dead-letter queue. */
  async recount(): Promise<void> {
    const { logUid, groups } = await this.#logs.invoke(ops.DESCRIBE_GROUPS, {
      ...this.#deadQueue,
      group: QUEUE_GROUP,
    });
    await this.#dispatcher.waitingLetters.forgetBelow(logUid, groups[0]!.lowestOffset);
  }

  /** Resolves with false if the job has no dead letter. `hint` is the dead letter's offset, or NONE. */
  async moveJob(offset: number, hint: number): Promise<boolean> {
    const letter = await this.#dispatcher.waitingLetters.find(offset, hint);
    if (letter === null) return false;
    const result = await this.#move(letter);
    if (result !== 'in-flight') return result === 'moved';
    const problem = `job ${offset} is in flight in the queue ${this.#deadQueue.log}`;
    throw wrongState(`${problem}: retry it when its visibility timeout has ended`);
  }

  /** Moves the messages at the given offsets of the dead-letter queue that has this uid. */
  async moveSelected(logUid: string, progress: Progress): Promise<void> {
    const untilMs = this.#leader.nowMs + MOVE_MS_MAX;
    try {
      while (progress.current !== null && this.#leader.nowMs < untilMs) {
        const letter = await this.#letterAt(logUid, progress.current);
        progress[letter !== null && (await this.#move(letter)) === 'moved' ? 'changed' : 'skipped']++;
      }
      await this.recount();
    } catch (error) {
      progress.stopAt(error);
    }
  }

  async #letterAt(logUid: string, offset: number): Promise<OwnLetter | null> {
    let letter: OwnLetter | null = null;
    await this.#dispatcher.waitingLetters.view(logUid, async (letters) => {
      letter = letters.waitingAt(await letters.read(offset), offset);
    });
    return letter;
  }

  async *#waitingLetters(): AsyncGenerator<OwnLetter> {
    for (let from = 0; from !== NONE;) {
      const page: OwnLetter[] = [];
      from = await this.#dispatcher.waitingLetters.list(from, (letter) => {
        const fits = page.length < PAGE_LETTERS;
        if (fits) page.push(letter);
        return fits;
      });
      yield* page;
    }
  }

  async #move(letter: OwnLetter): Promise<MoveResult> {
    const { letterOffset: offset, record, diedAt: appendTime } = letter;
    const state = await this.#stateOf(offset);
    if (state === JobState.HELD) return 'in-flight';
    const isMovable = isVisible(state) && record !== null;
    if (isMovable) {
      const { name: log, uid: logUid } = this.#leader.replica;
      const message = { offset, appendTime, record: contentOf(bytesOf(record))! };
      const target = await appendCopies(this.#logs, this.#deadQueue.log, { log, logUid }, [message]);
      await this.#recordHandoff(target);
      await this.#remove(offset);
    }
    await this.#dispatcher.waitingLetters.handleOne('discard', letter.offset, offset);
    return isMovable ? 'moved' : 'gone';
  }

  async #recordHandoff(target: HandoffTarget): Promise<void> {
    const handoff = await describeHandoff(this.#leader.service, this.#logs, target);
    if (handoff !== null) await this.#logs.invoke(RECORD_HANDOFF, { ...this.#deadQueue, handoff });
  }

  async #stateOf(offset: number): Promise<JobState> {
    const job = { ...this.#deadQueue, group: QUEUE_GROUP, offset, letterOffset: NONE };
    return (await this.#logs.invoke(ops.DESCRIBE_JOB, job)).job.state;
  }

  async #remove(offset: number): Promise<void> {
    const job = { ...this.#deadQueue, group: QUEUE_GROUP, offset, letterOffset: NONE };
    try {
      await this.#logs.invoke(ops.CHANGE_JOB, { ...job, action: JobAction.CANCEL });
    } catch (error) {
      if (!hasCode(error, ErrorCode.WRONG_STATE)) throw error;
      // The cancel was refused. Either a consumer has deleted the message meanwhile, which is fine, or the
      // queue has reached its limit of canceled jobs.
      if (!isVisible(await this.#stateOf(offset))) return;
      const problem = `${this.#deadQueue.log} has too many older messages of other queues`;
      throw wrongState(`${problem}: retry or delete those first, or move all with StartMessageMoveTask`);
    }
  }
}

function isVisible(state: JobState): boolean {
  return state === JobState.NOT_REACHED || state === JobState.WAITING || state === JobState.DELAYED;
}
