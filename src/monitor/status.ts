// The state of the running node, read when asked: for `sidelog status` and /metrics.
import type { PoolStatus } from '../features/pool/status.ts';
import type { BucketStatus } from '../features/bucket/status.ts';
import type { PushStatus } from '../features/push/status.ts';
import type { Settings } from '../start/config.ts';
import { ACTIVE_VERSION_MAX } from '../node/active-version.ts';
import type { Node } from '../node/node.ts';
import { damageIn } from '../node/known-damage.ts';
import { logLimitNote } from '../node/log-limit.ts';
import type { SenderStats } from '../node/sender-watch.ts';
import type { Gossip } from '../membership/gossip.ts';
import type { PeerView, Peers } from '../peers/peers.ts';
import type { Listener } from '../tls/listener.ts';
import { addressWarning } from '../tls/own-address.ts';
import type { ForwardView, GroupView } from '../page/sight.ts';
import type { LinkStatistics } from './reports/links.ts';
import { nodeLags, slotBytes, slotsByName, stoppedLogs } from './local-logs.ts';
import type { MetricsText } from './metrics/text.ts';
import { type CronView, type CronWork, localCrons } from './reports/cron.ts';
import { keyIndexNotes, type KeyIndexWork } from './reports/key-index.ts';
import { memoryStatus } from './reports/memory.ts';
import type { MemoryStatus } from './reports/memory.ts';
import { localSchedules } from './reports/schedules.ts';
import type { ScheduleView, ScheduleWork } from './reports/schedules.ts';
import { busiest, localForwards, localGroups } from './reports/groups.ts';
import type { Work } from './reports/groups.ts';

/** In `sidelog status`. */
const READERS_SHOWN = 100;
const SENDERS_SHOWN = 100;
export const GROUPS_SHOWN = 200;

/** The answer of /status. `sidelog status` prints unknown fields of a newer server in JSON only. */
export interface Status {
  readonly node: string;
  readonly version: string;
  /** The version of what this node writes, and the highest one that its build understands. */
  readonly activeVersion: number;
  readonly newestVersion: number;
  readonly address: string;
  readonly ready: boolean;
  /** Why it is not ready. */
  readonly notReady: string | null;
  /** What is worth knowing, and does not make it unready. The previous release has none. */
  readonly notes?: readonly string[];
  /** It gave way or was removed, and takes no writes until a person acts. */
  readonly outOfService: boolean;
  readonly uptimeSeconds: number;
  readonly runtime: string;
  readonly indexBackend: string;
  readonly threadPool: number;
  /** Older releases do not report it. */
  readonly memory?: MemoryStatus;
  readonly connections: number;
  readonly logs: number;
  readonly bytes: number;
  readonly freeBytes: number;
  readonly reserveBytes: number;
  readonly storageFull: boolean;
  /** Why records are refused; '' when they are taken. */
  readonly storageReason: string;
  readonly clockSuspect: boolean;
  /** The time that a record would get now, in Unix ms. The previous release does not tell. */
  readonly timeMs?: number;
  /** The other nodes of the cluster; none where this node takes no peers. */
  readonly peers: readonly PeerView[];
  readonly stopped: readonly { readonly log: string; readonly reason: string }[];
  /** The named positions that are furthest behind, in that order. */
  readonly readers: readonly { readonly log: string; readonly position: string; readonly offset: number; readonly lag: number }[];
  /** Those of the logs that this node leads; of very many groups, those with the largest backlogs. */
  readonly forwards: readonly ForwardView[];
  readonly groups: readonly GroupView[];
  /** The names of the other forwards in this node's settings. */
  readonly forwardsElsewhere: readonly string[];
  /** Those in this node's settings. */
  readonly pushes: readonly PushStatus[];
  /** Of the logs with a replica here: the senders that are silent longest, and how many each log has. */
  readonly senders: SenderStats['silent'];
  readonly senderCounts: SenderStats['counts'];
  /** Of the logs whose scheduled records this node releases. */
  readonly schedules: readonly ScheduleView[];
  /** One entry for each log with crons that this node leads. */
  readonly crons: readonly CronView[];
  /** Null without `--bucket`. */
  readonly bucket: BucketStatus | null;
  /** Null without `--bucket-pool`. */
  readonly pool: PoolStatus | null;
}

export interface SidecarFacts {
  readonly settings: Settings;
  readonly node: Node;
  readonly listener: Listener;
  readonly work: Work & ScheduleWork & CronWork & KeyIndexWork;
  readonly pushes: readonly PushStatus[];
  readonly spool: { addMetrics(text: MetricsText): void };
  readonly bucket: BucketStatus | null;
  /** Null without `--bucket-pool`. */
  readonly pool: PoolStatus | null;
  /** Null without `--link-listen`. */
  readonly links: LinkStatistics | null;
  readonly peers: Peers | null;
  readonly gossip: { members(): readonly { readonly state: string }[]; readonly gossip: Pick<Gossip, 'figures'> } | null;
  readonly threadPool: number;
  readonly indexBackend: 'mmap' | 'mirror';
  readonly version: string;
  readonly address: string;
  readonly uptimeSeconds: number;
  /** Why it is not ready; null when it is. */
  readonly notReady: string | null;
  /** Unix ms; null without TLS. */
  readonly certificateExpiresMs: number | null;
  /** The same for each forward that presents a certificate. */
  readonly forwardCertificates: readonly { readonly forward: string; readonly expiresMs: number }[];
}

export function nodeStatus(facts: SidecarFacts): Status {
  const { node, settings, listener } = facts;
  const { space, clock } = node.context;
  const slots = slotsByName(node);
  const forwards = localForwards(facts.work, settings.httpOpen);
  const configured = facts.work.forwards.configured.map(({ name }) => name);
  const senders = facts.work.senders.stats(SENDERS_SHOWN);
  return {
    node: settings.nodeName,
    version: facts.version,
    activeVersion: node.directory.activeVersion.current,
    newestVersion: ACTIVE_VERSION_MAX,
    address: facts.address,
    ready: facts.notReady === null,
    notReady: facts.notReady,
    outOfService: facts.node.cluster?.standing.isRetired ?? facts.bucket?.state === 'fenced',
    notes: notesOf(facts),
    uptimeSeconds: facts.uptimeSeconds,
    runtime: process.version,
    indexBackend: facts.indexBackend,
    threadPool: facts.threadPool,
    memory: memoryStatus(node),
    connections: listener.connectionCount,
    logs: slots.length,
    bytes: slots.reduce((sum, slot) => sum + slotBytes(slot), 0),
    freeBytes: space.freeBytes,
    reserveBytes: space.reserveBytes,
    storageFull: space.full,
    storageReason: space.reason,
    clockSuspect: clock.needsWarning,
    timeMs: clock.appendTimeMs(),
    peers: facts.peers?.list() ?? [],
    stopped: stoppedLogs(node),
    readers: nodeLags(node, READERS_SHOWN),
    forwards,
    groups: busiest(localGroups(facts.work), GROUPS_SHOWN),
    forwardsElsewhere: configured.filter((name) => !forwards.some((forward) => forward.name === name)),
    // With --http-open anybody may read this, so it has no address and no response of an endpoint.
    pushes: facts.pushes.map((push) => (settings.httpOpen ? { ...push, target: '', lastError: '' } : push)),
    senders: senders.silent,
    senderCounts: senders.counts,
    schedules: localSchedules(facts.work),
    crons: localCrons(facts.work),
    bucket: facts.bucket,
    pool: facts.pool,
  };
}

function notesOf({ node, settings, work }: SidecarFacts): string[] {
  const damaged = slotsByName(node).flatMap(({ name, replica }) => {
    const damage = replica && damageIn(replica);
    return damage ? [`${name} is damaged here: ${damage.detail}`] : [];
  });
  const ofNode = node.cluster?.notes ?? [logLimitNote(node.directory, node.context)];
  const notes = [addressWarning(settings), ...ofNode, ...damaged, ...keyIndexNotes(work)];
  return notes.filter((note) => note !== '');
}
