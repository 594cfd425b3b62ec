// The events that can happen to one replica, and how each reaches the real core.
import type { ConfigChange } from '../../../src/raft/config.ts';
import { RAFT_DEFAULTS, type RaftSettings } from '../../../src/raft/settings.ts';
import { type Message, NOBODY } from '../../../src/raft/types.ts';
import { describeMessage } from '../support/describe.ts';
import type { Replica } from '../support/replica.ts';
import type { Bounds } from './bounds.ts';

export interface Input {
  /** Unique among all inputs. */
  readonly id: number;
  /** Completes the sentence "Replica N ...". */
  readonly text: string;
  apply(replica: Replica): void;
}

/** An input that no other replica causes. */
export interface LocalInput extends Input {
  isEnabled(replica: Replica): boolean;
}

export interface Delivery extends Input {
  readonly message: Message;
}

/** One tick is a heartbeat interval, and three ticks are an election timeout. */
export const SETTINGS: RaftSettings = {
  ...RAFT_DEFAULTS,
  tickMs: 100,
  heartbeatMs: 100,
  electionMinMs: 300,
  electionMaxMs: 301,
};

const TICKS_PER_TIMEOUT = SETTINGS.electionMinMs / SETTINGS.tickMs;
const GROWTH: ConfigChange = { kind: 'grow', replicaIds: [2, 3] };

const isLeader = (replica: Replica): boolean => replica.running().role === 'leader';

export const SYNC_HARD_STATE: LocalInput = {
  id: 0,
  text: 'syncs its term and vote',
  isEnabled: (replica) => replica.pendingHards.length > 0,
  apply: (replica) => void replica.persistHard(),
};

export const SYNC_WRITE: LocalInput = {
  id: 1,
  text: 'syncs its oldest write',
  isEnabled: (replica) => replica.writes.length > 0,
  apply: (replica) => void replica.persistWrite(),
};

const SYNC_ALL_WRITES: LocalInput = {
  id: 2,
  text: 'syncs all its writes at once',
  isEnabled: ({ writes }) => writes.length > 1 && writes.every(({ op }) => op.kind === 'append'),
  apply(replica) {
    const entries = replica.writes.flatMap((write) => write.entries);
    const { op } = replica.writes.at(-1)!;
    if (op.kind !== 'append') throw new Error('only appends can share a sync');
    replica.writes = [{ op: { ...op, from: op.to - entries.length + 1 }, entries }];
    replica.persistWrite();
  },
};

const GROW: LocalInput = {
  id: 3,
  text: 'is asked to make 2 and 3 voters',
  isEnabled: (replica) => isLeader(replica) && replica.running().isSoleVoter,
  apply: (replica) => void replica.input((node) => node.changeConfig(node.config.index, GROWTH)),
};

export const PROPOSE: LocalInput = {
  id: 4,
  text: 'accepts a proposal',
  isEnabled: isLeader,
  apply: (replica) => void replica.propose(1),
};

/** A replica that stays down is one that gets no input, so the restart can follow at once. */
export const CRASH: LocalInput = {
  id: 5,
  text: 'crashes and restarts',
  isEnabled: () => true,
  apply(replica) {
    replica.crash();
    replica.start();
  },
};

export const FULL_DISK: LocalInput = {
  id: 6,
  text: 'truncates its unsynced entries on a full disk',
  isEnabled: (replica) => replica.running().durableIndex < replica.lastIndex,
  apply(replica) {
    replica.writes = [];
    replica.input((node) => node.tailCut(node.durableIndex));
    replica.persistWrite();
  },
};

/** A voter campaigns, and a learner forgets its leader. */
const ELECTION_TIMEOUT: LocalInput = {
  id: 7,
  text: 'reaches its election timeout',
  // The core stops the timer while an election waits for the disk.
  isEnabled: (replica) =>
    !isLeader(replica) && (replica.running().leader !== NOBODY || replica.pendingHards.length === 0),
  apply(replica) {
    for (let i = 0; i < TICKS_PER_TIMEOUT; i++) tick(replica);
  },
};

export const LEADER_TICK: LocalInput = {
  id: 8,
  text: 'reaches its heartbeat interval',
  isEnabled: isLeader,
  apply: tick,
};

const DISCONNECT: LocalInput = {
  id: 9,
  text: 'loses the connection to its leader',
  isEnabled: (replica) => !isLeader(replica) && replica.running().leader !== NOBODY,
  apply: (replica) => replica.input((node) => node.peerReset(node.leaderNode)),
};

const FIRST_DELIVERY_ID = 10;

export function localInputsOf(replicaId: number, bounds: Bounds): LocalInput[] {
  const inputs = [SYNC_HARD_STATE, SYNC_WRITE, SYNC_ALL_WRITES, GROW];
  if (bounds.proposals > 0) inputs.push(PROPOSE);
  if (bounds.crashes.includes(replicaId)) inputs.push(CRASH);
  if (bounds.fullDisks.includes(replicaId)) inputs.push(FULL_DISK);
  inputs.push(bounds.campaigns.includes(replicaId) ? ELECTION_TIMEOUT : DISCONNECT);
  if (bounds.leaderTicks) inputs.push(LEADER_TICK);
  return inputs;
}

function tick(replica: Replica): void {
  replica.input((node) => node.tick(SETTINGS.tickMs));
}

/** Gives equal messages the same input. */
export class Deliveries {
  readonly #byContent = new Map<string, Delivery>();

  of(message: Message): Delivery {
    const content = JSON.stringify(message);
    let delivery = this.#byContent.get(content);
    if (delivery === undefined) {
      delivery = {
        id: FIRST_DELIVERY_ID + this.#byContent.size,
        text: `receives ${describeMessage(message)}`,
        message,
        apply: (replica) => replica.input((node) => node.receive(message)),
      };
      this.#byContent.set(content, delivery);
    }
    return delivery;
  }
}
