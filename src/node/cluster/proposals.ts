// The only way of a command into the catalog's log, on its leader. Other nodes send commands, too, so this is
// where they are checked.
//
// Invariant: nothing is proposed that a node could not read, which would stop the catalog on all of them; and
// nothing that this version of the catalog has refused already.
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

  /** Rejects with ProtocolError when the replica does not lead. */
  async propose(replica: LogReplica, command: Command): Promise<Outcome> {
    const bytes = encodeCommand(command);
    const message = faultOf(bytes);
    if (message !== '') return refuse(ErrorCode.INVALID_ARGUMENT, { field: 'node', message });
    const catalog = replica.state.machine as Catalog;
    if (this.#refusals.recall(catalog, bytes) !== undefined) {
      // A refusal is worth something only if this node still leads, and has all that was committed.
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

/** '' = it may be proposed. */
function faultOf(bytes: Buffer): string {
  try {
    const command = decodeCommand(bytes);
    if (command.kind !== 'addNode' && command.kind !== 'setNode') return '';
    const { name, address } = command.node;
    const fault = faultOfAddress(address);
    return fault === '' ? '' : `the address of ${name} cannot be used, as ${fault}: check its --advertise`;
  } catch (error) {
    if (!(error instanceof StateError)) throw error;
    return error.message;
  }
}
