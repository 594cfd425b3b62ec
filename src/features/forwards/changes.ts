// Applies an administrator's changes to a forward's position, on the log's leader.
//
// Invariant: a change is validated and staged in the same event loop turn. A request that was in flight at
// the time cannot move the position afterwards, because it refers to the row that it started from.
import type { ForwardRow } from '../../replica/modules/forwards/forwards.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { unreachable } from '../../wire/assert.ts';
import { ErrorCode, invalidArgument, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { ForwardService } from './leader-service.ts';
import { Change } from './messages.ts';
import type { ChangeRequest } from './messages.ts';
import type { ForwardPosition } from './position.ts';
import { ForwardError } from './retries.ts';
import type { Runner } from './runner.ts';
import { storedGap } from '../../replica/modules/forwards/gaps.ts';

export class PositionChange {
  readonly #replica: LogReplica;
  readonly #request: ChangeRequest;
  readonly #position: ForwardPosition;
  readonly #runner: Runner | undefined;
  /** The runners of the log's configured forwards. */
  readonly #siblings: () => (Runner | undefined)[];
  readonly #isConfigured: boolean;

  constructor(leaderService: ForwardService, replica: LogReplica, request: ChangeRequest) {
    const { forward } = request;
    this.#replica = replica;
    this.#request = request;
    this.#position = leaderService.positionOf(replica, forward);
    this.#runner = leaderService.runnerOf(replica, forward);
    this.#siblings = () =>
      leaderService
        .forwardsOf(replica.name)
        .map(({ settings }) => leaderService.runnerOf(replica, settings.name));
    this.#isConfigured = leaderService
      .forwardsOf(replica.name)
      .some(({ settings }) => settings.name === forward);
  }

  /**
   * Applies the change, waits for the commit, and resolves with the previous position. Rejects with
   * ProtocolError.
   */
  async carryOut(): Promise<number> {
    const position = this.#position;
    const { change, offset } = this.#request;
    if (change === Change.CREATE) {
      position.create();
      return (await position.committed()).position;
    }
    // Confirm leadership first, so that a deposed leader cannot reject the request based on stale state.
    await position.confirm();
    const { row } = position;
    switch (change) {
      case Change.SKIP:
        await this.#skip(row);
        break;
      case Change.DISCARD:
        this.#checkSkip(row);
        position.move(row, row.dying?.next ?? row.position + 1);
        break;
      case Change.MOVE:
      case Change.MOVE_TO_START:
      case Change.MOVE_TO_END:
        this.#checkRange(offset);
        await this.#move(row, this.#destination());
        break;
      case Change.NEW_ORIGIN:
        this.#renewOrigin(row);
        break;
      case Change.DISMISS:
        await position.dismiss();
        this.#runner?.failures.dropWarning();
        return row.position;
      case Change.FORGET:
        await this.#forget();
        // A new forward may be held because of that position.
        for (const runner of this.#siblings()) runner?.changed();
        return row.position;
      default:
        unreachable(change);
    }
    this.#runner?.changed();
    await position.committed();
    return row.position;
  }

  async #skip(row: ForwardRow): Promise<void> {
    const runner = this.#runner;
    this.#checkSkip(row);
    if (runner === undefined) {
      const problem = `${this.#replica.context.nodeName} leads the log and does not run this forward`;
      throw invalidArgument(`${problem}, so it cannot write a dead letter: skip with --discard`);
    }
    if (row.dying === null) {
      const answer = runner.failure === null ? '' : runner.failures.lastMessage;
      this.#position.giveUp(row, { next: row.position + 1, reason: 'skipped', status: '', answer });
    }
    try {
      // Loop, because the first `write` may only wait for an earlier dead letter's write to finish.
      while (this.#position.row.letters === row.letters) await runner.letters.write();
    } catch (error) {
      if (!(error instanceof ForwardError)) throw error;
      runner.changed();
      throw new ProtocolError(ErrorCode.LOG_STOPPED, { message: error.message });
    }
  }

  #checkSkip({ name, position }: ForwardRow): void {
    const { offset } = this.#request;
    const mismatch = (message: string): ProtocolError =>
      new ProtocolError(ErrorCode.POSITION_MISMATCH, { message });
    if (offset !== NONE && offset !== position) {
      throw mismatch(
        `the next record of the forward ${name} is ${position}, not ${offset}: nothing was skipped`,
      );
    }
    if (position >= this.#replica.committedEnd) throw mismatch(`the forward ${name} has no record to skip`);
  }

  #destination(): number {
    const { change, offset } = this.#request;
    if (change === Change.MOVE) return offset;
    return change === Change.MOVE_TO_START ? this.#replica.logStart : this.#replica.committedEnd;
  }

  #checkRange(offset: number): void {
    const { logStart, committedEnd, name } = this.#replica;
    if (this.#request.change !== Change.MOVE || (offset >= logStart && offset <= committedEnd)) return;
    const message = `the forward ${this.#request.forward} cannot move to offset ${offset} of ${name}`;
    throw new ProtocolError(ErrorCode.OFFSET_OUT_OF_RANGE, { message, range: { logStart, committedEnd } });
  }

  async #move(row: ForwardRow, destination: number): Promise<void> {
    if (destination >= row.position) {
      this.#position.move(row, destination);
      return;
    }
    this.#position.sendAgain(row, destination);
    this.#position.releaseSkipped(destination);
    const gap = storedGap(this.#replica.overlay.modules, row.series);
    if (gap !== null && destination < gap.before) await this.#position.putGap(null);
    this.#runner?.failures.dropWarning();
  }

  #renewOrigin(row: ForwardRow): void {
    if (this.#runner?.failure?.kind !== 'cloned') {
      const problem = `the forward ${row.name} is not held because two logs share one identity`;
      throw invalidArgument(`${problem}, and under a new origin a record could arrive twice`);
    }
    this.#position.renewOrigin(row);
  }

  #forget(): Promise<void> {
    if (this.#isConfigured) throw stillConfigured(this.#replica.context.nodeName, this.#request.forward);
    return this.#position.forget();
  }
}

export function stillConfigured(node: string, forward: string): ProtocolError {
  return invalidArgument(
    `${node} has the forward ${forward} in its settings: remove it there and restart first`,
  );
}
