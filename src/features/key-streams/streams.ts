// The streams under a key of one node. This file and its imports are loaded at the first request for such a stream.
import type { LogReplica } from '../../replica/replica.ts';
import { SyncGate } from '../../segment/gates.ts';
import type { Client } from '../../serve/client.ts';
import type { NodeService } from '../../serve/service.ts';
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import type { KeyIndexes } from '../key-index/indexes.ts';
import { HeadCache } from './cache.ts';
import { Cutoffs } from './cutoffs.ts';
import type { ChangeRequest, ChangeResponse, ReadRequest } from './operations.ts';
import { Action, CHANGE_KEY_STREAM, KeyOutcome } from './operations.ts';
import { type ReadPorts, StreamRead } from './read.ts';
import { SharedWork } from './shared-work.ts';
import { emptyRequest } from './state.ts';
import { StreamLog } from './stream-log.ts';
import { StreamWrite } from './write.ts';

const PAGES_AT_ONCE = 8;
/** Bounds the renewals that wait for a slow leader. A skipped renewal is repeated by the next read. */
const RENEWALS_AT_ONCE = 4096;

export class KeyStreams implements ReadPorts {
  readonly pageGate: SyncGate = new SyncGate(PAGES_AT_ONCE);
  readonly heads: ReadPorts['heads'] = new SharedWork();
  readonly pages: ReadPorts['pages'] = new SharedWork();
  readonly cache: HeadCache;
  readonly #service: NodeService;
  readonly #indexes: KeyIndexes;
  readonly #logs = new WeakMap<LogReplica, StreamLog>();
  #logCount = 0;
  /** For each stream whose state is being loaded, a promise that its last queued write has been executed. */
  readonly #queues = new Map<string, Promise<void>>();
  readonly #renewing = new Set<string>();

  constructor(service: NodeService, indexes: KeyIndexes) {
    this.#service = service;
    this.#indexes = indexes;
    this.cache = new HeadCache(service.parts.context.memoryBudget);
  }

  /** Throws or rejects with ProtocolError. */
  change(replica: LogReplica, request: ChangeRequest, deadlineMs: number): Promise<ChangeResponse> {
    const write = new StreamWrite(this.#logOf(replica), request, deadlineMs);
    const response = this.#queues.has(write.name) ? null : write.tryExecute();
    return response ?? this.#enqueue(replica, write, request.batch.length);
  }

  /** Keeps the writes to a stream in order while one of them reads from the disk. None waits for a commit. */
  async #enqueue(replica: LogReplica, write: StreamWrite, size: number): Promise<ChangeResponse> {
    const previous = this.#queues.get(write.name);
    let release!: () => void;
    const executed = new Promise<void>((resolve) => {
      release = resolve;
    });
    this.#queues.set(write.name, executed);
    replica.pin();
    replica.context.memory.add(size);
    try {
      await previous;
      for (;;) {
        const response = write.tryExecute();
        if (response !== null) return response;
        await write.load();
      }
    } finally {
      replica.context.memory.remove(size);
      replica.unpin();
      if (this.#queues.get(write.name) === executed) this.#queues.delete(write.name);
      release();
    }
  }

  read(client: Client, id: number, replica: LogReplica, request: ReadRequest): void {
    const read = new StreamRead(client, id, this.#logOf(replica), request, this);
    client.fetches.set(id, read);
    read.advance();
  }

  async expire(log: StreamLog, key: Buffer, id: number): Promise<boolean> {
    const { outcome } = await this.#askLeader(log, key, id, Action.DESCRIBE);
    return outcome !== KeyOutcome.OK;
  }

  renew(log: StreamLog, key: Buffer, id: number): void {
    const name = log.nameOf(key);
    if (this.#renewing.has(name) || this.#renewing.size >= RENEWALS_AT_ONCE) return;
    this.#renewing.add(name);
    void this.#askLeader(log, key, id, Action.RENEW)
      .catch(ignoreError(ProtocolError))
      .finally(() => this.#renewing.delete(name));
  }

  /** The server sends these requests as itself, because a reader need not have `produce`. */
  #askLeader(
    { replica }: StreamLog,
    key: Buffer,
    expectedId: number,
    action: Action,
  ): Promise<ChangeResponse> {
    const request = { ...emptyRequest(replica.name, key, action), logUid: replica.uid, expectedId };
    return this.#service.asServer((logs) => logs.invoke(CHANGE_KEY_STREAM, request));
  }

  #logOf(replica: LogReplica): StreamLog {
    let log = this.#logs.get(replica);
    if (log === undefined) {
      const cutoffs = new Cutoffs(replica);
      log = new StreamLog(replica, this.#indexes, this.cache, this.#logCount++, cutoffs);
      this.#logs.set(replica, log);
    }
    return log;
  }
}
