// The only path by which the leader appends a command to the catalog's log. Commands also arrive from other
// nodes, so they are validated here.
//
// Invariant: a command is never proposed if a node could not decode it, because that would stop the catalog
// on every node. Nor is it proposed if the current version of the catalog has already refused it.
import type { Catalog } from '../../catalog/catalog.ts';
import { type Command, decodeCommand, encodeCommand, type Outcome, refuse } from '../../catalog/commands.ts';
import { Refusals } from '../../catalog/refusals.ts';
import { faultOfAddress } from '../../peers/address.ts';
import { StateError } from '../../replica/control.ts';
import { confirmed } from '../../replica/read.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { ErrorCode } from '../../wire/errors.ts';

export class Proposals {
  readonly #refusals = new Refusals();

  /** Rejects with ProtocolError if the replica is not the leader. */
  async propose(replica: LogReplica, command: Command): Promise<Outcome> {
    const bytes = encodeCommand(command);
    const message = faultOf(bytes);
    if (message !== '') return refuse(ErrorCode.INVALID_ARGUMENT, { field: 'node', message });
    const catalog = replica.state.machine as Catalog;
    if (this.#refusals.recall(catalog, bytes) !== undefined) {
      // A cached refusal is valid only if this node is still the leader and has applied everything that was
      // committed.
      await confirmed(replica);
      const refusal = this.#refusals.recall(catalog, bytes);
      if (refusal !== undefined) return refusal;
    }
    const { version } = catalog;
    const outcome = (await replica.commands.propose(bytes)) as Outcome;
    this.#refusals.note(catalog, version, bytes, outcome);
    return outcome;
  }
}

/** Returns why the command is invalid, or '' if it may be proposed. */
function faultOf(bytes: Buffer): string {
  try {
    const command = decodeCommand(bytes);
    if (command.kind === 'setBroker' && command.address !== null) return faultOfAddress(command.address);
    if (command.kind !== 'addNode' && command.kind !== 'setNode') return '';
    const { name, address } = command.node;
    const fault = faultOfAddress(address);
    return fault === '' ? '' : `the address of ${name} cannot be used, as ${fault}: check its --advertise`;
  } catch (error) {
    if (!(error instanceof StateError)) throw error;
    return error.message;
  }
}
