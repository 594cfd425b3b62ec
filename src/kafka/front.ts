// What all Kafka connections of a node share: limits, memory, group members, statistics and the server's log.
import { Budget, gateSizeMin, requestBytesMax } from '../memory-gate/budget.ts';
import { MemoryGate } from '../memory-gate/gate.ts';
import type { NodeService } from '../serve/service.ts';
import type { WaitingReads } from '../wire/session/open-requests.ts';
import { BrokerLosses } from './connection/broker-losses.ts';
import { NewProducers } from './connection/new-producers.ts';
import { WorkPace } from './connection/pace.ts';
import { PageCache } from './connection/page-cache.ts';
import { ProcessPauses } from './connection/pauses.ts';
import type { CoordinatorService } from './coordinator/service.ts';
import { Deliveries } from './groups/deliveries.ts';
import { PositionIndex } from './groups/position-index.ts';
import { StampedCommits } from './groups/stamped-commits.ts';
import { addKafkaHandlers } from './leader/handlers.ts';
import { Notices } from './notices.ts';
import type { BatchLimits } from './records/decode.ts';
import { TopicIds } from './topics/ids.ts';
import { OfflineTopics } from './topics/offline.ts';

const MIB = 1024 * 1024;
const REQUEST_SIZE_MAX = 16 * MIB;
const RAW_BATCH_SIZE_MAX = 8 * MIB;
/** The limits of the three budgets on a node with enough memory. */
const REQUEST_BYTES_MAX = 64 * MIB;
const APPEND_BYTES_MAX = 64 * MIB;
const RESPONSE_BYTES_MAX = 128 * MIB;

export interface KafkaOptions {
  readonly service: NodeService;
  readonly maxBatch: number;
  readonly maxFrame: number;
  /** The partitions of a new topic whose client names no count. The default is 1. */
  readonly defaultPartitions?: number;
  /** Whether CreateTopics creates one partition when a client asks for more. */
  readonly ignoresPartitions: boolean;
  /** Whether CreatePartitions makes a plain log a topic. By default it does if Kafka's protocol created the log. */
  readonly growsTopics?: boolean | null;
  /** The assignor of a member under KIP-848 that names none. The default is `uniform`. */
  readonly assignor?: 'range' | 'uniform';
  /** Shared with the binary protocol. Each log at whose end a connection waits counts once. */
  readonly waitingReads: WaitingReads;
  /** The number of logs to which the group members of one identity may subscribe together. */
  readonly subscriptionsPerClientMax: number;
  /** Whether the node will wait for the consumers' commits before it shuts down. */
  readonly awaitsCommits?: boolean;
  /** Called for each request. */
  onRequest(): void;
}

export class KafkaFront {
  readonly options: KafkaOptions;
  readonly service: NodeService;
  readonly requestSizeMax: number;
  readonly batchLimits: BatchLimits;
  /**
   * The memory for requests that are being received, for batches that await their commit, and for unsent responses.
   * A connection may hold memory of one kind while it waits for a later kind, but never for an earlier one.
   */
  readonly gates: Readonly<Record<'requests' | 'appends' | 'responses', MemoryGate>>;
  /** Counts the bytes that connections have received beyond their started requests. */
  readonly unread: Budget;
  readonly pace: WorkPace;
  readonly pageCache: PageCache;
  readonly coordinator: CoordinatorService;
  readonly commits = new StampedCommits();
  /** Null unless `awaitsCommits` is set. */
  readonly deliveries: Deliveries | null;
  readonly newProducers = new NewProducers();
  readonly positionIndex = new PositionIndex();
  readonly pauses = new ProcessPauses();
  readonly brokerLosses = new BrokerLosses();
  readonly notices: Notices;
  readonly topicIds: TopicIds;
  readonly offlineTopics: OfflineTopics;
  /** Retries the request of each connection that waits for its quota, in the order in which they began to wait. */
  readonly throttled = new Set<() => void>();
  /** Whether the node cannot reach a majority of its cluster. See connection/cut-off.ts. */
  isCutOff = false;
  connectionCount = 0;
  readonly requestCounts = new Map<string, number>();
  readonly errorCounts = new Map<string, number>();

  constructor(options: KafkaOptions) {
    const { service, maxBatch, maxFrame } = options;
    const { context } = service.parts;
    const sizeMin = gateSizeMin(maxBatch, context.memoryBudget);
    const gate = (bytesMax: number): MemoryGate =>
      new MemoryGate(new Budget(sizeMin, bytesMax, context.memoryBudget, 'kafka'));
    this.options = options;
    this.service = service;
    this.requestSizeMax = Math.max(REQUEST_SIZE_MAX, maxFrame);
    this.batchLimits = { partSizeMax: maxBatch, rawSizeMax: Math.max(RAW_BATCH_SIZE_MAX, maxBatch) };
    this.gates = {
      requests: gate(Math.min(REQUEST_BYTES_MAX, requestBytesMax(context.memoryBudget))),
      appends: gate(APPEND_BYTES_MAX),
      responses: gate(RESPONSE_BYTES_MAX),
    };
    this.unread = new Budget(0, 0, context.memoryBudget, 'kafka');
    this.pace = new WorkPace(() => context.yieldTurn());
    this.pageCache = new PageCache(context.memoryBudget);
    this.deliveries = options.awaitsCommits ? new Deliveries() : null;
    this.notices = new Notices(context);
    this.topicIds = new TopicIds(service.parts.directory);
    this.offlineTopics = new OfflineTopics(service.parts.directory);
    this.coordinator = addKafkaHandlers(service);
  }

  get memberCount(): number {
    return this.coordinator.memberCount;
  }

  get nowMs(): number {
    return this.service.clockMs;
  }

  /** Called for each stored commit. A negative offset has deleted the position. */
  noteCommit(group: string, log: string, offset: number): void {
    if (offset < 0) this.positionIndex.noteDeletion(group, log);
    else this.positionIndex.noteCommit(group, log);
    this.deliveries?.noteCommit(group, log, offset);
  }

  tick(nowMs: number): void {
    for (const gate of Object.values(this.gates)) gate.tick(nowMs);
    this.pauses.tick(nowMs);
    this.pageCache.tick(nowMs);
    this.positionIndex.tick(nowMs);
    this.deliveries?.tick(nowMs);
    for (const retry of [...this.throttled]) retry();
    const { directory, context } = this.service.parts;
    this.brokerLosses.tick(directory, nowMs);
    const isCutOff = directory.cluster?.isCutOff === true;
    if (isCutOff && !this.isCutOff) context.logEvent('warn', 'kafka clients sent away', {});
    this.isCutOff = isCutOff;
  }
}
