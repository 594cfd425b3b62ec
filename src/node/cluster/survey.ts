// Requests a report from every node (inspector.ts) and merges the reports into the input for
// catalog/status.ts. Only a log's leader knows the progress of its replicas, and only a node itself knows the
// faults of its local replicas.
import type { Catalog } from '../../catalog/catalog.ts';
import { holdersOf } from '../../catalog/members.ts';
import type { ReplicaEnd } from '../../catalog/recovery.ts';
import type { FullDisk, LogReport, ReplicaFault, StatusSight } from '../../catalog/status.ts';
import type { Id } from '../../catalog/types.ts';
import { CallError } from '../../peers/calls.ts';
import { Topic } from '../../peers/topics.ts';
import type { LogFigures } from '../../replica/settings.ts';
import { ignoreError } from '../../wire/errors.ts';
import type { Inspector, NodeReport } from './inspector.ts';
import { decodeReport } from './node-report.ts';
import type { ClusterParts } from './own-catalog.ts';
import type { ClusterPeers } from './ports.ts';

/**
 * A node that takes longer to respond is left out, because the status is needed most when something is wrong.
 */
const ASK_MS = 1_000;
/** The disk state assumed for a node that advertises no free space but whose report gives no details. */
const NO_ROOM: FullDisk = { reason: 'the disk is nearly full', isExhausted: false };

export interface Survey {
  readonly catalog: Catalog;
  readonly sight: StatusSight;
  /** The reports, keyed by node. Nodes that did not respond are absent. */
  readonly answers: ReadonlyMap<Id, NodeReport>;
  /** The figures of each log as its leader reports them, keyed by uid. */
  readonly figures: ReadonlyMap<Id, LogFigures | undefined>;
}

/** Resolves within about a second, even if some nodes do not respond. */
export async function survey({ own, peers, context }: ClusterParts, inspector: Inspector): Promise<Survey> {
  const { nodeId } = context.raft;
  const alive = peers.list().filter((peer) => peer.alive);
  const told = await Promise.all(alive.map((peer) => askReport(peers, peer.nodeId)));
  const answers = new Map([[nodeId, inspector.report()]]);
  alive.forEach((peer, i) => {
    if (told[i]) answers.set(peer.nodeId, told[i]);
  });
  const { full, freeBytes } = context.space;
  const health = new Map([[nodeId, { isAlive: true, freeBytes: full ? 0 : freeBytes }]]);
  const fullDisks = new Map<Id, FullDisk>();
  for (const peer of peers.list()) {
    health.set(peer.nodeId, { isAlive: peer.alive, freeBytes: peer.freeBytes ?? 0 });
    const answer = answers.get(peer.nodeId);
    if (answer && answer.disk === undefined && peer.freeBytes === 0) fullDisks.set(peer.nodeId, NO_ROOM);
  }
  const faults = new Map<Id, ReplicaFault[]>();
  const ends = new Map<Id, ReplicaEnd[]>();
  for (const [from, answer] of answers) {
    for (const end of answer.ends ?? []) ends.set(end.uid, [...(ends.get(end.uid) ?? []), end]);
    if (answer.disk) fullDisks.set(from, answer.disk);
    for (const fault of answer.faults ?? []) faults.set(fault.uid, [...(faults.get(fault.uid) ?? []), fault]);
  }
  const { catalog } = own;
  const { reports, figures } = leaderReports(catalog, answers);
  const silences = [...answers.values()].find((answer) => answer.silences !== null)?.silences ?? {};
  const silentMs = (id: Id): number => silences[id]?.silentMs ?? 0;
  const patienceMs = (id: Id): number => silences[id]?.patienceMs ?? Infinity;
  const downMs = (id: Id): number | null => {
    const known = [...answers.values()].flatMap(({ unheardMs }) => unheardMs?.[id] ?? []);
    return known.length === 0 ? null : Math.max(silentMs(id), Math.min(...known));
  };
  return {
    catalog,
    answers,
    figures,
    sight: { health, reports, faults, ends, fullDisks, silentMs, patienceMs, downMs },
  };
}

/** Resolves with null if the node does not respond in time or its response is not a valid report. */
export async function askReport(peers: ClusterPeers, nodeId: Id): Promise<NodeReport | null> {
  const answer = peers.ask(nodeId, Topic.STATUS, Buffer.alloc(0), ASK_MS);
  return answer.then(decodeReport).catch(ignoreError(CallError, null));
}

function leaderReports(catalog: Catalog, answers: ReadonlyMap<Id, NodeReport>) {
  const reports = new Map<Id, LogReport>();
  const figures = new Map<Id, LogFigures | undefined>();
  for (const [leader, { logs }] of answers) {
    for (const led of logs) {
      const log = catalog.logs.get(led.uid);
      // A deposed leader may still believe that it leads, so the report with the higher term wins.
      const isDeposed = (led.figures?.term ?? 0) < (figures.get(led.uid)?.term ?? 0);
      if (log === undefined || isDeposed) continue;
      // Ignore the progress of nodes that did not respond. Gossip takes seconds to declare a node dead, and
      // by then the operator may have stopped the next node.
      const behind = new Map(led.behind);
      for (const { nodeId, replicaId } of holdersOf(log)) if (!answers.has(nodeId)) behind.delete(replicaId);
      reports.set(led.uid, { ...led, leader, behind });
      figures.set(led.uid, led.figures);
    }
  }
  return { reports, figures };
}
