// Catching up and repair of one replica, as its group sees them. It passes each message of a peer to the side that
// handles it: source.ts helps another replica to catch up, pull.ts catches up, repairer.ts repairs damage.
//
// Invariant: only messages for this very replica are handled.
import { CatchUpKind, kindOf } from '../../raft/codec.ts';
import type { CatchUp as Wanted } from '../../raft/effects.ts';
import type { Identity, Index } from '../../raft/types.ts';
import { LostStart } from './lost-start.ts';
import type { LostStartPorts } from './lost-start.ts';
import { FIRST_CATCH_UP_KIND, decodeCatchUp, NO_SESSION } from './messages.ts';
import type { Offer, Part } from './messages.ts';
import { CatchUpSink } from './pull.ts';
import type { SinkPorts } from './pull.ts';
import { Repairer } from './repairer.ts';
import type { RepairPorts } from './repairer.ts';
import { CatchUpSource } from './source.ts';
import type { SourcePorts } from './source.ts';

export class CatchUpPeer {
  /** Messages that were not for this replica. */
  dropped = 0;
  readonly #identity: Identity;
  readonly #source: CatchUpSource;
  readonly #sink: CatchUpSink;
  readonly #repairer: Repairer;
  readonly #lostStart: LostStart;

  /** `wantsAll`: this replica cannot use what is on its disk, and needs a whole new copy. */
  constructor(
    identity: Identity, source: SourcePorts, sink: Omit<SinkPorts, 'wantsAll'>, repair: RepairPorts,
    lostStart: LostStartPorts, wantsAll: boolean,
  ) {
    this.#identity = identity;
    this.#source = new CatchUpSource(source);
    this.#repairer = new Repairer(repair, wantsAll);
    this.#lostStart = new LostStart(lostStart, this.#repairer);
    const beginsEarlier = ({ firstIndex }: Offer): boolean => firstIndex <= lostStart.missingIndex();
    const isWanted = (offer: Offer): boolean => this.#repairer.wantsAll || beginsEarlier(offer);
    this.#sink = new CatchUpSink({ ...sink, wantsAll: isWanted });
  }

  /** Entries are damaged or missing here, so that another replica should lead. */
  get damaged(): boolean {
    return this.#repairer.damaged || this.#repairer.wantsAll || this.#lostStart.isFound;
  }

  get repairer(): Pick<Repairer, 'idleRounds' | 'oldestRange'> {
    return this.#repairer;
  }

  get awaitsLostStart(): boolean {
    return this.#lostStart.isPending;
  }

  hasBorrowedAll(generation: number): boolean {
    return this.#lostStart.hasBorrowedAll(generation);
  }

  /** Asks for a whole new copy, because what is on this replica's disk cannot be used any more. */
  wantAll(): void {
    this.#repairer.wantsAll = true;
  }

  static takes(message: Buffer): boolean {
    return kindOf(message, 0) >= FIRST_CATCH_UP_KIND;
  }

  get neededFromIndex(): Index {
    return this.#source.neededFromIndex;
  }

  begin(wanted: Wanted): void {
    this.#source.begin(wanted);
  }

  receive(bytes: Buffer): void {
    const message = decodeCatchUp(bytes);
    const { clusterId, logUid, nodeId, replicaId } = this.#identity;
    const isMine = message !== null && message.clusterId === clusterId && message.logUid === logUid &&
      message.to === replicaId && message.toNode === nodeId;
    if (!isMine) {
      this.dropped++;
      return;
    }
    if (message.kind === CatchUpKind.Offer) this.#sink.receiveOffer(message);
    else if (message.kind === CatchUpKind.Part) this.#receivePart(message);
    else this.#source.receive(message);
  }

  #receivePart(part: Part): void {
    this.#repairer.receive(part);
    if (part.session !== NO_SESSION) this.#sink.receivePart(part);
    else this.#lostStart.answered(part.at, { replicaId: part.from, nodeId: part.fromNode });
  }

  tick(nowMs: number): void {
    this.#source.tick(nowMs);
    this.#sink.tick(nowMs);
    this.#repairer.tick(nowMs);
    if (!this.#sink.isBusy) this.#lostStart.tick(nowMs);
  }

  /** This replica leads no more. */
  resigned(): void {
    this.#source.endAll();
  }

  /** The next replica of this log stages its copy in the same folder, so it must not open before this resolves. */
  get released(): Promise<void> {
    return this.#sink.released;
  }

  close(): void {
    this.#source.endAll();
    this.#sink.end();
    this.#repairer.end();
  }
}
