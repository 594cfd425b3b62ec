// The entry point of the key index feature: the handlers of its ops. The index itself (indexes.ts) is loaded at
// first use, so a node without an indexed log pays only for this file.
import type { LeaderService } from '../../node/leader-work.ts';
import type { Node } from '../../node/node.ts';
import { requireFsync, requireWritable } from '../../replica/admission.ts';
import { isCompacted, notWhileCompacted } from '../../replica/modules/compaction/compaction.ts';
import { requireNoGrowth } from '../../replica/modules/kafka/growth.ts';
import { hasKeyIndex, KEY_INDEX } from '../../replica/modules/key-index.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { Errand } from '../../serve/client.ts';
import { READ_OVERHEAD_SIZE } from '../../serve/reads/fetch.ts';
import { handler, type Incoming, LogRequest, type RequestFor } from '../../serve/request.ts';
import type { NodeService } from '../../serve/service.ts';
import { sourcesOf } from '../../serve/permissions/sources.ts';
import { ServiceTask } from '../../serve/tasks.ts';
import { invalidField } from '../../wire/errors.ts';
import { FEATURE } from '../../wire/features.ts';
import { FETCH_KEY_LAST, KEY_PAGE_BYTES_MAX, type KeyIndexDescription } from '../../wire/keys.ts';
import * as ops from '../../wire/operations/keys.ts';
import { Compression, Op } from '../../wire/ops.ts';
import type { KeyIndexes } from './indexes.ts';
import type { IndexLimits } from './limits.ts';
import type { KeyIndexStats } from './stats.ts';

export class KeyIndexService implements LeaderService {
  /** Tests and the simulator set smaller limits before the first use. */
  limits: Partial<IndexLimits> = {};
  /** Null until the first use. */
  indexes: KeyIndexes | null = null;
  readonly #node: Node;

  constructor(service: NodeService, node: Node) {
    this.#node = node;
    node.leaderWork.add(this);
    service.addHandlers({
      [Op.APPEND_IF]: (_, client, id, payload) => this.#appendIf({ service, client, id, payload }),
      [Op.FETCH_KEY]: (_, client, id, payload) => this.#fetchKey({ service, client, id, payload }),
      ...handler(ops.SET_KEY_INDEX, (request, replica, deadlineMs) =>
        this.#set(request, replica, deadlineMs),
      ),
      ...handler(ops.DESCRIBE_KEY_INDEX, (_, replica, deadlineMs) => this.#describe(replica, deadlineMs)),
    });
  }

  /** Followers maintain the index too, so it needs no leader task. */
  start(): null {
    return null;
  }

  watch(replica: LogReplica): void {
    if (!replica.state.modules.has(KEY_INDEX)) return;
    if (this.indexes !== null) this.indexes.watch(replica);
    else void this.load().then(() => this.#node.leaderWork.sweepSoon());
  }

  stats(): KeyIndexStats[] {
    return this.indexes?.stats() ?? [];
  }

  get memoryBytes(): number {
    const budget = this.indexes?.budget;
    return budget === undefined ? 0 : budget.reservedBytes + budget.filterBytes;
  }

  async load(): Promise<KeyIndexes> {
    const { KeyIndexes } = await import('./indexes.ts');
    this.indexes ??= new KeyIndexes(this.#node, this.limits);
    return this.indexes;
  }

  /** Calls `work` in this turn if the feature is loaded. Otherwise the log is kept open while it loads. */
  async #withIndexes<T>(replica: LogReplica, work: (indexes: KeyIndexes) => T | Promise<T>): Promise<T> {
    if (this.indexes !== null) return work(this.indexes);
    replica.pin();
    return work(await this.load().finally(() => replica.unpin()));
  }

  #appendIf(incoming: Incoming): void {
    const request = new LogRequest(incoming, ops.APPEND_IF);
    const { service, client, id, op, fields } = request;
    const mayReadLog = (log: string): boolean => service.allow(client, op, id, log, 'read');
    if (!request.allow(fields.log) || !mayReadLog(fields.log)) return;
    request.atReplica((replica, deadlineMs) => {
      if (!sourcesOf(replica).every(mayReadLog)) return undefined;
      const append = { ...fields, checksAppendId: !client.session.lacksFeature?.(FEATURE.appendIdCheck) };
      return this.#withIndexes(replica, (indexes) => indexes.append(replica, append, deadlineMs));
    });
  }

  #fetchKey(incoming: Incoming): void {
    const request = new LogRequest(incoming, ops.FETCH_KEY);
    const { client, id, op, fields } = request;
    const maxBytes = client.session.peerMaxFrame - READ_OVERHEAD_SIZE;
    if (Math.min(fields.maxBytes || Infinity, KEY_PAGE_BYTES_MAX) > maxBytes) {
      // Resubmit the request with a lower `maxBytes`. It may be forwarded to another node, which does not
      // know the client's frame size limit.
      client.askAgain(id, op, (w) => ops.FETCH_KEY.request.write(w, { ...fields, maxBytes }));
      return;
    }
    if (fields.maxWaitMs && !client.session.lacksFeature?.(FEATURE.followKey)) {
      this.#followKey(request);
      return;
    }
    request.atReplica((replica) =>
      this.#withIndexes(replica, (indexes) => void indexes.read(client, id, replica, fields)),
    );
  }

  #followKey(request: RequestFor<typeof ops.FETCH_KEY>): void {
    const { service, client, id, op, fields } = request;
    const { indexes } = this;
    if ((fields.flags & FETCH_KEY_LAST) !== 0) {
      const message =
        "a read of a key's last record cannot wait: follow the key from that read's next offset";
      throw invalidField('max_wait_ms', message);
    }
    if (indexes === null) {
      // The task lets CANCEL find the request while the feature loads.
      const task = new ServiceTask(client, op, id, service.deadline(), () => {});
      const repeat = (): void => client.askAgain(id, op, (w) => w.raw(request.payload));
      void this.load().then(() => task.succeed(repeat));
      return;
    }
    // A request waits only on the node that the client is connected to.
    const mayWait = !client.session.isForwarded && !(client.session instanceof Errand);
    const place = service.find(fields.log, null);
    if (mayWait && place !== null && service.forwarder.mustPass(op, place)) {
      if (request.allow(fields.log)) indexes.followRemotely(service, client, id, fields);
    } else {
      const follow = mayWait ? fields : { ...fields, maxWaitMs: 0 };
      request.atReplica((replica) => void indexes.follow(client, id, replica, follow));
    }
  }

  async #set(
    { fields }: RequestFor<typeof ops.SET_KEY_INDEX>,
    replica: LogReplica,
    deadlineMs: number,
  ): Promise<object> {
    const isEnabled = fields.enabled === 1;
    requireWritable(replica);
    if (hasKeyIndex(replica.overlay.modules) === isEnabled) {
      await replica.modules.confirmed(deadlineMs);
      return {};
    }
    if (isCompacted(replica)) {
      await replica.modules.confirmed(deadlineMs);
      throw notWhileCompacted(replica.name, 'lose its key index');
    }
    if (isEnabled) requireIndexable(replica);
    if (isEnabled) requireNoGrowth(replica, fields.log);
    replica.modules.stage(KEY_INDEX, isEnabled);
    await replica.modules.committed(deadlineMs);
    const event = isEnabled ? 'key index enabled' : 'key index disabled';
    replica.context.logEvent('info', event, { log: replica.name });
    await this.#withIndexes(replica, (indexes) => indexes.watch(replica));
    return {};
  }

  async #describe(replica: LogReplica, deadlineMs: number): Promise<KeyIndexDescription> {
    if (replica.condition.writes === 0) await replica.modules.confirmed(deadlineMs);
    if (hasKeyIndex(replica.state.modules)) return this.#withIndexes(replica, (all) => all.describe(replica));
    return { enabled: 0, indexedEnd: 0, committedEnd: replica.committedEnd, records: 0, diskBytes: 0 };
  }
}

export function requireIndexable(replica: LogReplica): void {
  requireFsync(replica, 'reuse an offset that a condition on a key refers to');
  if (replica.descriptor.settings.compressions === 1 << Compression.NONE) return;
  const advice =
    'set its compressions to none (--compressions none), and turn compression off in its producers';
  throw invalidField('compressions', `a log with a key index cannot accept compressed batches: ${advice}`);
}
