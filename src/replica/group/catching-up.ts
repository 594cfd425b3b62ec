// Connects catching up (replica/catch-up) with one group: its messages, its log, and what the core is told. It has no
// rules of its own.
import { memberOf } from '../../raft/config.ts';
import type { RaftLoop } from '../../raft/driver/loop.ts';
import { NOBODY } from '../../raft/types.ts';
import type { Envelope, Index, NodeId, ReplicaId } from '../../raft/types.ts';
import { CatchUpPeer } from '../catch-up/catch-up.ts';
import type { Other } from '../catch-up/repairer.ts';
import type { RaftLogPort } from './log-port.ts';
import type { RaftGroupOptions } from './ports.ts';

const SESSIONS = 2 ** 31 - 1;

export function catchUpPeer(options: RaftGroupOptions, loop: RaftLoop, port: RaftLogPort): CatchUpPeer {
  const { log, raft, transport, journal, catchUp, report } = options;
  const { core } = loop;
  const commitIndex = (): Index => core.commitIndex;
  // While a truncation is under way, the files may hold other entries after it than the committed ones.
  const committedHere = (): Index => core.reportedIndex;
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
      envelope, send, stage: catchUp.stage, install: catchUp.install,
      commitIndex,
      mayInstall: () => core.role !== 'leader' && core.serving !== 'lost' && core.serving !== 'stopped',
      report: (what) => report('catching up has failed', what),
    },
    {
      log, envelope, send, commitIndex: committedHere, install: catchUp.install,
      leader: () => leaderOf(loop),
      // To each in turn, because another one may be damaged too, and then does not take it.
      handOver: () => {
        const heirs = core.peers.filter(({ voter, alive }) => voter && alive);
        loop.input(() => core.transferLeadership(heirs[handOvers++ % heirs.length]?.replicaId ?? NOBODY));
      },
      resign: () => void loop.input(() => core.resign()),
      report: (what) => report('repair has failed', what),
    },
    options.garbled,
  );
}

function leaderOf({ core }: RaftLoop): Other | null {
  return core.role === 'leader' || core.leader === NOBODY ? null : { replicaId: core.leader, nodeId: core.leaderNode };
}
