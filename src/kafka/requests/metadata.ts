// Metadata and DescribeCluster. topics/brokers.ts decides which nodes a client sees.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { isNameText } from '../../wire/layout.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { cutOffError, isBeyondReach } from '../connection/cut-off.ts';
import { FatalRequestError, KafkaCode, KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';
import {
  array,
  authorizedOperations,
  boolean,
  asGiven,
  type TopicRef,
  int16,
  int32,
  nullableString,
  preset,
  string,
  struct,
  throttleTime,
  type ValueOf,
} from '../../kafka-wire/schema.ts';
import { brokerFields, METADATA_LAYOUT, rack, type topicMetadata } from '../../kafka-wire/messages.ts';
import { createAutomatically } from '../topics/automatic-creation.ts';
import { type Broker, BrokerView } from '../topics/brokers.ts';
import { isAbandoned, mayGrowPlainLog } from '../topics/creation.ts';
import { listTopics, logsOfTopic, partitionCountOf, requireTopic } from '../topics/partitions.ts';
import { isUnreadable } from '../topics/reachability.ts';
import { type KafkaCall, kafkaApi, mapLimited } from './api.ts';

const { request, response } = METADATA_LAYOUT;

/**
 * Below this version, a partition whose nodes are down has no leader, but no error either. Kafkajs, which uses version
 * 6, rejects a whole response for one partition's error, and could not use the other partitions and topics.
 */
const PARTITION_ERROR_VERSION = 7;
/** How long a request for a plain log waits for the catalog's leader. */
const REFRESH_MS = 1_000;

export const METADATA = kafkaApi({ ...METADATA_LAYOUT, versions: [0, 12], isListing: true, serve: metadata });

export const DESCRIBE_CLUSTER = kafkaApi({
  key: 60,
  name: 'DescribeCluster',
  versions: [0, 0],
  flexibleSince: 0,
  request: struct({ includeOperations: preset(boolean, false) }),
  response: struct({
    throttleTime,
    error: preset(int16, KafkaCode.NONE),
    message: preset(nullableString, null),
    clusterId: string,
    controllerId: int32,
    brokers: array(struct({ ...brokerFields, rack })),
    operations: authorizedOperations,
  }),
  serve: ({ caller }) => clusterOf(caller, new BrokerView(caller)),
});

function clusterOf(
  { front }: KafkaCaller,
  view: BrokerView,
): { brokers: readonly Broker[]; controllerId: number; clusterId: string } {
  return {
    brokers: view.listed,
    controllerId: view.controller.id,
    clusterId: front.service.parts.cluster.clusterId.toString('base64url'),
  };
}

async function metadata(
  call: KafkaCall,
  { topics, allowsCreation }: ValueOf<typeof request>,
): Promise<ValueOf<typeof response> | null> {
  const { caller, version } = call;
  const isForAll = topics === null || (version === 0 && topics.length === 0);
  const refs = isForAll ? visibleTopics(caller) : [...new Set(topics)];
  if (caller.front.isCutOff && needsOtherNode(caller, isForAll ? [] : refs)) {
    caller.end();
    return null;
  }
  const { directory } = caller.front.service.parts;
  const { topicIds } = caller.front;
  const confirmCount = countConfirmer(caller);
  const described = await mapLimited(caller, refs, async (ref) => {
    try {
      const name = topicNameOf(caller, ref);
      if (isForAll && isBeyondReach(caller.front, name)) {
        if (version >= PARTITION_ERROR_VERSION) throw cutOffError();
        // An idempotent kafkajs producer begins with a listing, which must have no error.
        return {
          error: KafkaCode.NONE,
          name,
          id: topicIds.idOf(name),
          logs: logsOf(caller, name),
          isCutOff: true,
        };
      }
      const confirming = confirmCount(name);
      if (confirming !== null) await confirming;
      await ensureTopic(caller, name, allowsCreation && !isForAll && ref === name);
      // Kafka lists no topic that is being created or deleted, and kafkajs fails a listing that has an error.
      if (isForAll && logsOfTopic(directory, name).includes(null)) {
        if (await caller.front.offlineTopics.isBeingDeleted(caller, name)) return null;
      }
      return { error: KafkaCode.NONE, name, id: topicIds.idOf(name), logs: logsOf(caller, name) };
    } catch (error) {
      const isUnfinishedOrDeleted = typeof ref === 'string' && (partitionCountOf(directory, ref) ?? 0) === 0;
      if (isForAll && isUnfinishedOrDeleted) return null;
      return {
        error: caller.report(error, KafkaCode.LEADER_NOT_AVAILABLE).code,
        ...asGiven(ref),
        logs: [],
      };
    }
  });
  const view = new BrokerView(caller);
  const found = described.filter((one) => one !== null);
  return {
    ...clusterOf(caller, view),
    topics: found.map((one) => ({ ...one, partitions: partitionsOf(call, view, one) })),
  };
}

/**
 * A node whose catalog is behind, as after a restart, would show fewer partitions than the client has seen. The topics
 * of one request share one refresh. The returned function gives null if a topic needs none.
 */
function countConfirmer(caller: KafkaCaller): (topic: string) => Promise<void> | null {
  const { front, alarms } = caller;
  const { directory } = front.service.parts;
  const deadlineMs = front.nowMs + REFRESH_MS;
  let refreshed: Promise<void> | null = null;
  let attempted: Promise<void> | null = null;
  return (topic) => {
    const isHead = directory.find(topic)?.log.settings.partitionCount !== undefined;
    const mayHaveGrown = directory.cluster !== null && !front.isCutOff && mayGrowPlainLog(caller, topic);
    if (!(isHead || mayHaveGrown) || !caller.may('describe', topic)) return null;
    refreshed ??= directory.refresh();
    if (isHead) return refreshed;
    // A plain log stays available while the catalog has no leader.
    attempted ??= alarms.waitUntil(deadlineMs, Promise.allSettled([refreshed]));
    return attempted;
  };
}

/**
 * Whether a node that is cut off must close the connection without a response, which would bind the client to this
 * node. A request that names no topic gets a response if the client has any use for this node.
 */
function needsOtherNode(caller: KafkaCaller, refs: readonly TopicRef[]): boolean {
  const { front } = caller;
  if (refs.length === 0) return visibleTopics(caller).every((name) => isBeyondReach(front, name));
  const names = refs.map((ref) => (typeof ref === 'string' ? ref : front.topicIds.nameOf(ref.id)));
  return names.some((name) => name === null || !caller.may('describe', name) || isBeyondReach(front, name));
}

/** @throws KafkaError while the topic is being created, so that no client sees only some of its partitions */
function logsOf({ front }: KafkaCaller, name: string): (string | null)[] {
  const logs = logsOfTopic(front.service.parts.directory, name);
  if (logs.length === 0) throw new KafkaError(KafkaCode.LEADER_NOT_AVAILABLE);
  return logs;
}

/** Lists as many replicas as were declared, because tools such as Terraform replace a topic that has another number. */
function partitionsOf(
  { caller, version }: KafkaCall,
  view: BrokerView,
  {
    name,
    logs,
    isCutOff,
  }: { name: string | null; logs: readonly (string | null)[]; isCutOff?: boolean | undefined },
): ValueOf<typeof topicMetadata>['partitions'][number][] {
  const { directory } = caller.front.service.parts;
  const count = directory.find(name ?? '')?.log.settings.declared?.replicas ?? 1;
  return logs.map((log, index) => {
    if (log !== null && !isCutOff && !isUnreadable(directory, log)) {
      const replicas = view.replicasOf(log, count);
      const living = count > 1 ? directory.cluster?.survivingVoters(directory.find(log)!.log.uid) : undefined;
      return {
        index,
        leader: replicas[0]!,
        replicas,
        inSyncReplicas: replicas.slice(0, Math.max(1, living ?? count)),
      };
    }
    const hasError = log === null || version >= PARTITION_ERROR_VERSION;
    const error = hasError ? KafkaCode.LEADER_NOT_AVAILABLE : KafkaCode.NONE;
    const replicas = new Array<number>(count).fill(view.self.id);
    return { index, error, leader: -1, replicas, inSyncReplicas: [], offlineReplicas: replicas };
  });
}

/** @throws KafkaError for an id that no topic has, or whose topic the client may not see */
export function topicNameOf(caller: KafkaCaller, ref: TopicRef): string {
  if (typeof ref === 'string') return ref;
  const { topicIds, service } = caller.front;
  const name = topicIds.nameOf(ref.id);
  if (name === null || service.find(name, null) === null || !caller.may('describe', name))
    throw new KafkaError(KafkaCode.UNKNOWN_TOPIC_ID);
  return name;
}

/** @throws FatalRequestError while the node does not know the logs, because no response could say so */
export function requireKnownLogs({ front }: KafkaCaller): void {
  if (front.service.parts.directory.size < 0)
    throw new FatalRequestError('this node has not joined its cluster yet');
}

export function visibleTopics(caller: KafkaCaller): string[] {
  requireKnownLogs(caller);
  return listTopics(caller.front.service.parts.directory).filter((name) => caller.may('describe', name));
}

/** @throws KafkaError unless a log can have this name */
export function requireTopicName(name: string): void {
  if (isNameText(name)) return;
  const message =
    'a topic name must have 1 to 200 letters, digits, ".", "_" or "-", and must not begin with "."';
  throw new KafkaRefusal(KafkaCode.INVALID_TOPIC_EXCEPTION, message);
}

async function ensureTopic(caller: KafkaCaller, log: string, mayCreate: boolean): Promise<void> {
  requireTopicName(log);
  requireTopic(caller, log);
  if (caller.may('describe', log) && caller.front.service.find(log, null) !== null) {
    if (!isAbandoned(caller, log)) return;
    if (mayCreate) return createAutomatically(caller, log);
    throw new KafkaError(KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
  }
  try {
    // The service audits a denied request, and asks the catalog before it reports a missing log.
    await caller.logs.state({ log });
  } catch (error) {
    if (!mayCreate || !hasCode(error, ErrorCode.LOG_NOT_FOUND)) throw error;
    await createAutomatically(caller, log);
  }
}
