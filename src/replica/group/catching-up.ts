// Connects catching up (replica/catch-up) with one group: its messages, its log, and what the core is told. It has no
// rules of its own.
import { CatchUpKind } from '../../raft/codec.ts';
import { type Member, memberOf } from '../../raft/config.ts';
import type { RaftLoop } from '../../raft/driver/loop.ts';
import { NOBODY } from '../../raft/types.ts';
import type { Envelope, Index, NodeId, ReplicaId } from '../../raft/types.ts';
import { CatchUpPeer } from '../catch-up/catch-up.ts';
import { hasRecordsBefore } from '../catch-up/lending.ts';
import type { LostStartPorts } from '../catch-up/lost-start.ts';
import { encodeCatchUp, NO_SESSION, Piece } from '../catch-up/messages.ts';
import { explainSetAside } from '../catch-up/set-aside.ts';
import type { Replacement, Staging } from '../catch-up/staging.ts';
import { orderOf } from '../modules/kafka/record-order.ts';
import { isStartAccepted } from '../salvage/losses.ts';
import type { RaftLogPort } from './log-port.ts';
import type { RaftGroupOptions } from './ports.ts';

const SESSIONS = 2 ** 31 - 1;

export function catchUpPeer(
  options: RaftGroupOptions, loop: RaftLoop, port: RaftLogPort, name: () => string,
): CatchUpPeer {
  const { log, raft, transport, journal, catchUp, report } = options;
  const { core } = loop;
  const commitIndex = (): Index => core.commitIndex;
  // While a truncation is under way, the files may hold other entries after it than the committed ones.
  // The core of a replica that opens stopped counts its whole log as committed, so only its mark can tell.
  const knownMax = options.stopped === '' ? Infinity : log.commitIndex;
  const committedHere = (): Index => (core.divergedIndex > 0 ? 0 : Math.min(core.reportedIndex, knownMax));
  const { clusterId, logUid, nodeId, replicaId } = raft.identity;
  const envelope = (to: ReplicaId, toNode: NodeId): Envelope => {
    // The term on disk (I3). This replica may be closed for an install, and the one opened after it may have a newer
    // term.
    const term = journal.inDoubt ? 0 : (journal.get(options.logUid, replicaId)?.term ?? 0);
    return { clusterId, logUid, from: replicaId, fromNode: nodeId, to, toNode, term };
  };
  const send = (toNode: NodeId, message: Buffer): void => transport.send(toNode, message);
  let handOvers = 0;
  return new CatchUpPeer(
    raft.identity,
    {
      log, envelope, send, disk: catchUp.disk, pace: catchUp.pace, snapshot: catchUp.snapshot,
      loadSome: (from, bytesMax, to) => port.loadSome(from, bytesMax, to),
      drawSession: () => 1 + raft.random(SESSIONS),
      commitIndex: committedHere,
      mayOffer: (from, fromNode) => core.role === 'leader' && memberOf(core.config.config, from)?.nodeId === fromNode,
      done: (wanted, index) => void loop.input(() => core.catchUpDone(wanted.replicaId, index)),
      failed: (wanted) => loop.catchUpFailed(wanted.replicaId),
    },
    {
      envelope, send, stage: catchUp.stage,
      install: (staging) => catchUp.install(keepingLost(staging, options, loop, port, name)),
      commitIndex,
      wouldLose: (offer, logStart) => hasRecordsBefore(log, committedHere(), offer, logStart),
      mayInstall: () => core.role !== 'leader' && core.serving !== 'lost' && core.serving !== 'stopped',
      report: (what) => report('catching up has failed', what),
    },
    {
      log, envelope, send, commitIndex: committedHere, install: catchUp.install,
      appliedIndex: () => options.state.appliedIndex,
      leader: () => leaderOf(loop),
      leads: () => core.role === 'leader',
      lenders: () => lendersOf(loop, replicaId),
      drawSession: () => 1 + raft.random(SESSIONS),
      // To each in turn, because another one may be damaged too, and then does not take it.
      handOver: () => {
        const heirs = core.peers.filter(({ voter, alive }) => voter && alive);
        loop.input(() => core.transferLeadership(heirs[handOvers++ % heirs.length]?.replicaId ?? NOBODY));
      },
      resign: () => void loop.input(() => core.resign()),
      report: (what) => report('repair has failed', what),
    },
    lostStartPorts(options, loop, envelope),
    options.garbled,
  );
}

/** An install that keeps the old files if they hold committed entries which the new ones lack. */
function keepingLost(staging: Staging, options: RaftGroupOptions, { core }: RaftLoop, port: RaftLogPort, name: () => string): Replacement {
  return {
    kind: staging.kind,
    discard: () => staging.discard(),
    async replace(old) {
      // If damage has prevented a truncation, the files still have the uncommitted entries that the core has replaced.
      const lost = await staging.noteLost(old, name(), port.ready ? core.commitIndex : core.reportedIndex, core.divergedIndex);
      await staging.replace(old);
      if (lost !== null) options.report('replica set aside', explainSetAside(lost), 'error');
    },
  };
}

function lostStartPorts(
  { log, state, transport }: RaftGroupOptions, loop: RaftLoop, envelope: (to: ReplicaId, toNode: NodeId) => Envelope,
): LostStartPorts {
  const { core } = loop;
  return {
    missingIndex() {
      const lacksManifest = log.firstIndex > (orderOf(state.modules)?.neededIndex ?? Infinity);
      const isMissing = log.firstOffset > state.logStart || lacksManifest;
      return isMissing && !isStartAccepted(log, state) ? log.firstIndex - 1 : 0;
    },
    missingRange: () => (isStartAccepted(log, state) ? null : log.missingSegments.beforeOldest(state.logStart)),
    sources() {
      const leader = leaderOf(loop);
      if (core.role !== 'leader') return { others: leader === null ? [] : [leader], areAll: leader !== null };
      const voters = core.peers.filter(({ voter }) => voter);
      return { others: voters.filter(({ alive }) => alive), areAll: voters.every(({ alive }) => alive) };
    },
    askFor(at, { replicaId, nodeId }) {
      const want = { kind: CatchUpKind.Want, session: NO_SESSION, piece: Piece.ENTRIES, at };
      transport.send(nodeId, encodeCatchUp({ ...envelope(replicaId, nodeId), ...want }));
    },
    healFrom({ replicaId, nodeId }) {
      if (core.role === 'leader') loop.input(() => core.transferLeadership(replicaId));
      else transport.send(nodeId, encodeCatchUp({ ...envelope(replicaId, nodeId), kind: CatchUpKind.Ask }));
    },
  };
}

/** The leader comes first. A replica that is being added may not know a configuration that has it. */
function lendersOf(loop: RaftLoop, self: ReplicaId): Member[] {
  const leader = leaderOf(loop);
  const { voters, learners } = loop.core.config.config;
  const members = [...voters, ...learners].filter(({ replicaId }) => replicaId !== self && replicaId !== leader?.replicaId);
  return leader === null ? members : [leader, ...members];
}

function leaderOf({ core }: RaftLoop): Member | null {
  return core.role === 'leader' || core.leader === NOBODY ? null : { replicaId: core.leader, nodeId: core.leaderNode };
}
