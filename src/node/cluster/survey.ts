// Asks every node what it knows (inspector.ts), and puts the answers together for the verdict
// (catalog/status.ts). Only the leader of a log knows how far its replicas are, and only each node what is
// wrong with its own.
import type { Catalog } from '../../catalog/catalog.ts';
import { holdersOf } from '../../catalog/members.ts';
import type { FullDisk, LogReport, ReplicaFault, StatusSight } from '../../catalog/status.ts';
import type { Id } from '../../catalog/types.ts';
import { CallError } from '../../peers/calls.ts';
import { Topic } from '../../peers/topics.ts';
import type { LogFigures } from '../../replica/settings.ts';
import type { Inspector, NodeReport } from './inspector.ts';
import { decodeReport } from './node-report.ts';
import type { ClusterParts } from './own-catalog.ts';
import type { ClusterPeers } from './ports.ts';

/** A node that takes longer is left out: the verdict is most needed when something is wrong. */
const ASK_MS = 1_000;
/** Of a node that says no more than that it has no room. */
const NO_ROOM: FullDisk = { reason: 'the disk is nearly full', isExhausted: false };

export interface Survey {
  readonly catalog: Catalog;
  readonly sight: StatusSight;
  /** By node; those that have not answered are missing. */
  readonly answers: ReadonlyMap<Id, NodeReport>;
  /** By uid, as the leaders have them. */
  readonly figures: ReadonlyMap<Id, LogFigures | undefined>;
}

/** Resolves within about a second, whoever is silent. */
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
  for (const [from, answer] of answers) {
    if (answer.disk) fullDisks.set(from, answer.disk);
    for (const fault of answer.faults ?? []) faults.set(fault.uid, [...(faults.get(fault.uid) ?? []), fault]);
  }
  const { catalog } = own;
  const { reports, figures } = leaderReports(catalog, answers);
  const silences = [...answers.values()].find((answer) => answer.silences !== null)?.silences ?? {};
  const silentMs = (id: Id): number => silences[id]?.silentMs ?? 0;
  const patienceMs = (id: Id): number => silences[id]?.patienceMs ?? Infinity;
  return { catalog, answers, figures, sight: { health, reports, faults, fullDisks, silentMs, patienceMs } };
}

/** Null when the node does not answer in time, or not with a report. */
export async function askReport(peers: ClusterPeers, nodeId: Id): Promise<NodeReport | null> {
  try {
    return decodeReport(await peers.ask(nodeId, Topic.STATUS, Buffer.alloc(0), ASK_MS));
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
    return null;
  }
}

function leaderReports(catalog: Catalog, answers: ReadonlyMap<Id, NodeReport>) {
  const reports = new Map<Id, LogReport>();
  const figures = new Map<Id, LogFigures | undefined>();
  for (const [leader, { logs }] of answers) {
    for (const led of logs) {
      const log = catalog.logs.get(led.uid);
      // A deposed leader may not know it yet.
      const isDeposed = (led.figures?.term ?? 0) < (figures.get(led.uid)?.term ?? 0);
      if (log === undefined || isDeposed) continue;
      // Gossip takes seconds to call a node dead, and whoever asks may stop the next one by then.
      const behind = new Map(led.behind);
      for (const { nodeId, replicaId } of holdersOf(log)) if (!answers.has(nodeId)) behind.delete(replicaId);
      reports.set(led.uid, { ...led, leader, behind });
      figures.set(led.uid, led.figures);
    }
  }
  return { reports, figures };
}
