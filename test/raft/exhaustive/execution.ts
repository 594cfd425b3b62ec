// Runs one replica with the real core, and collects the messages of each input.
import type { Configuration } from '../../../src/raft/config.ts';
import type { Message } from '../../../src/raft/types.ts';
import { InvariantError } from '../../../src/wire/assert.ts';
import { Checkers } from '../support/checkers.ts';
import { members } from '../support/cluster.ts';
import { Replica, type World } from '../support/replica.ts';
import { stateOf } from './fingerprint.ts';
import { type Input, SETTINGS } from './inputs.ts';
import { isElectionPledge } from './pledges.ts';

/**
 * Which messages wait for the sync of the term and vote. The core holds all of them. With 'votes', the others enter the
 * network at once. That only adds runs, because the network may delay or lose them, and it saves a state for each
 * subset of them.
 */
export type Holding = 'all' | 'votes';

const FIRST_CONFIG: Configuration = { voters: members(1), learners: members(2, 3), generation: 0 };

/** Keeps the checks of what a replica sends. The other checks need all replicas, and are in safety.ts. */
class SenderCheckers extends Checkers {
  override appended(): void {}
  override roleChanged(): void {}
  override reported(): void {}
}

export class Execution {
  readonly replica: Replica;
  readonly #holding: Holding;
  #sent: Message[] = [];

  constructor(replicaId: number, holding: Holding) {
    const world: World = {
      settings: SETTINGS,
      checkers: new SenderCheckers(() => undefined),
      random: () => 0,
      nextEntryId: () => replicaId,
      transmit: (_, message) => void this.#sent.push(message),
      wantsCatchUp: () => {
        throw new InvariantError('a log that was never trimmed needs no snapshot');
      },
      note: (_, { fault }) => {
        if (fault !== null) throw new InvariantError(`the core reports the fault ${fault}`);
      },
    };
    this.#holding = holding;
    this.replica = new Replica(replicaId, FIRST_CONFIG, world);
    this.replica.start();
  }

  get heldCount(): number {
    return stateOf(this.replica.running()).held.length;
  }

  /** Returns the messages that the replica sent. */
  apply(input: Input): Message[] {
    this.#sent = [];
    input.apply(this.replica);
    if (this.#holding === 'votes' && this.heldCount > 0) this.#releaseAllButVotes();
    return this.#sent;
  }

  #releaseAllButVotes(): void {
    const { held } = stateOf(this.replica.running());
    for (const one of held.splice(0)) {
      if (isElectionPledge(one.message)) held.push(one);
      else this.#sent.push(one.message);
    }
  }
}
