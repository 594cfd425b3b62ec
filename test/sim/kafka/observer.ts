// Records what each log has committed. A reader could not do that, because logs are trimmed and replaced during a run.
// The observer wraps methods of LogReplica, and changes no result.
import { walkBatches } from '../../../src/client/batches.ts';
import type { LogRecord } from '../../../src/client/types.ts';
import { ControlType, decodeControl } from '../../../src/replica/control.ts';
import { LogReplica } from '../../../src/replica/replica.ts';
import { isControl } from '../../../src/wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../../../src/wire/limits.ts';
import { Durability } from '../../../src/wire/ops.ts';
import type { Stage } from '../delivery/stage.ts';
import { isInsideBatch } from './batches.ts';
import type { CommitHistory } from './commits.ts';

/** Longer values have only padding after this many bytes. */
const ID_SIZE_MAX = 48;

type Change = { readonly ids: readonly string[] } | { readonly position: number };

/** The history of one log_uid. */
export class LogHistory {
  readonly name: string;
  /** The id of each committed record, by offset. */
  readonly ids: string[] = [];
  /** The former contents of an `interval` log, from before it lost records that it had not synced. */
  readonly lostVersions: string[][] = [];
  position = -1;
  commitIndex = 0;
  /** The uncommitted changes, by index and term. */
  readonly proposals = new Map<number, Map<number, Change>>();

  constructor(name: string) {
    this.name = name;
  }
}

export function idOf({ value }: LogRecord): string {
  return Buffer.from(value!.subarray(0, ID_SIZE_MAX)).toString().trimEnd();
}

export class Observer {
  /** Called when a leader has committed only the first parts of a batch. */
  onPartialCommit: (leader: LogReplica) => void = () => {};
  readonly #stage: Stage;
  readonly #commits: CommitHistory;
  readonly #histories = new Map<string, LogHistory>();
  readonly #logs: ReadonlySet<string>;

  constructor(stage: Stage, logs: readonly string[], commits: CommitHistory) {
    this.#stage = stage;
    this.#commits = commits;
    this.#logs = new Set(logs);
  }

  /** Returns the histories of the logs that have had this name, oldest first. */
  histories(log: string): LogHistory[] {
    return [...this.#histories.values()].filter(({ name }) => name === log);
  }

  /** Returns a function that ends the observation. */
  install(): () => void {
    const { prototype } = LogReplica;
    const { append, apply, committed, leading } = prototype;
    const observer = this;
    prototype.append = function (buffer, start, end, appendTime, dataBytes) {
      const index = append.call(this, buffer, start, end, appendTime, dataBytes);
      observer.#observe(this, (history) =>
        propose(history, index, this.group.term, buffer.subarray(start, end)),
      );
      return index;
    };
    prototype.apply = function (buffer, start, end) {
      apply.call(this, buffer, start, end);
      observer.#observe(this, (history) => observer.#catchUp(history, this));
    };
    prototype.committed = function (index) {
      committed.call(this, index);
      observer.#observe(this, (history) => observer.#committed(history, this));
    };
    prototype.leading = function () {
      observer.#observe(this, (history) => observer.#elected(history, this));
      leading.call(this);
    };
    return () => void Object.assign(prototype, { append, apply, committed, leading });
  }

  #observe({ name, descriptor: { uid } }: LogReplica, work: (history: LogHistory) => void): void {
    if (!this.#logs.has(name)) return;
    if (!this.#histories.has(uid)) this.#histories.set(uid, new LogHistory(name));
    try {
      work(this.#histories.get(uid)!);
    } catch (error) {
      this.#stage.failed(error);
    }
  }

  #committed(history: LogHistory, leader: LogReplica): void {
    const { length } = history.ids;
    this.#catchUp(history, leader);
    if (history.ids.length > length && isInsideBatch(history.ids.at(-1)!)) this.onPartialCommit(leader);
  }

  #elected(history: LogHistory, leader: LogReplica): void {
    const { counters } = this.#stage;
    const { ids, lostVersions } = history;
    const { descriptor, overlay, state } = leader;
    counters.elections++;
    this.#catchUp(history, leader);
    if (descriptor.settings.durability !== Durability.FSYNC) {
      history.commitIndex = state.appliedIndex;
      history.position = -1;
      if (overlay.nextOffset < ids.length) {
        lostVersions.push([...ids]);
        ids.length = overlay.nextOffset;
        counters.ended('unsynced records lost', 0);
      }
    }
    if (overlay.nextOffset === ids.length && isInsideBatch(ids.at(-1) ?? '')) counters.ended('batch cut', 0);
  }

  #catchUp(history: LogHistory, { log, state }: LogReplica): void {
    while (history.commitIndex < state.appliedIndex) {
      const index = ++history.commitIndex;
      const change = history.proposals.get(index)?.get(log.termAt(index));
      history.proposals.delete(index);
      if (change === undefined) continue;
      if ('ids' in change) {
        history.ids.push(...change.ids);
      } else {
        this.#commits.checkMove(history.name, history.position, change.position);
        history.position = change.position;
      }
    }
  }
}

function propose({ proposals }: LogHistory, index: number, term: number, batch: Buffer): void {
  const change = changeOf(batch);
  if (change !== null) proposals.set(index, (proposals.get(index) ?? new Map()).set(term, change));
}

/** The logs have no other position than that of the consumer group. */
function changeOf(batch: Buffer): Change | null {
  if (!isControl(batch, 0))
    return { ids: (walkBatches(batch, 0, batch.length, 0).spans[0]!.records() as LogRecord[]).map(idOf) };
  const control = decodeControl(batch, BATCH_HEADER_SIZE, batch.length);
  return control.type === ControlType.POSITIONS ? { position: control.updates[0]!.offset } : null;
}
