// Decides what an identity may see of a forward and do to it. Any permission on the log reveals the forward,
// `read` also reveals text that may quote a record, and `admin` allows changes.
//
// Invariant: an identity with no permission on the log cannot distinguish the forward from one that does not
// exist.
import type { Action } from '../../serve/permissions/policy.ts';
import type { NodeService } from '../../serve/service.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { Op } from '../../wire/ops.ts';
import type { Identity } from '../../wire/session/ports.ts';
import type { ForwardStatus } from '../../wire/forwards/described-forwards.ts';
import type { QuotingStatus } from './status/status.ts';

export class ForwardPermissions {
  readonly #parts: Pick<NodeService['parts'], 'policy' | 'judged'>;

  constructor(parts: NodeService['parts']) {
    this.#parts = parts;
  }

  /** A denial is written to the audit log. */
  maySee(identity: Identity, op: Op, log: string): boolean {
    return this.#allows(identity, op, 'describe', log);
  }

  /** Throws ProtocolError if denied. The log's leader checks again, and audits the allowed changes. */
  checkChange(identity: Identity, op: Op, log: string, forward: string): void {
    if (this.#allows(identity, op, 'manage', log)) return;
    const message = `"${identity.name}" has no permission to change the forward ${forward}: it needs admin on ${log}`;
    throw new ProtocolError(ErrorCode.FORBIDDEN, { field: 'log', message });
  }

  /**
   * Throws ProtocolError if denied. Dead letters expose records of both the forwarded log and the dead-letter
   * log.
   */
  checkRead(identity: Identity, op: Op, log: string): void {
    if (this.#allows(identity, op, 'read', log)) return;
    const message = `"${identity.name}" has no permission to read these dead letters: it needs read or consume on ${log}`;
    throw new ProtocolError(ErrorCode.FORBIDDEN, { field: 'log', message });
  }

  /**
   * Includes the upstream's response text only if the identity may read the log and its sources. The
   * server's own identity never gets it, because it fetches statuses for pages that many users share.
   */
  shown(identity: Identity, { fullError, sources = [], ...status }: QuotingStatus): ForwardStatus {
    const mayReadLog = (log: string): boolean => this.#parts.policy.allows(identity, 'read', log);
    const mayRead = identity.isServer !== true && [status.log, ...sources].every(mayReadLog);
    return mayRead && fullError !== '' ? { ...status, lastError: fullError } : status;
  }

  #allows(identity: Identity, op: Op, action: Action, log: string): boolean {
    const isAllowed = this.#parts.policy.allows(identity, action, log);
    if (!isAllowed) this.#parts.judged(identity, op, log, false);
    return isAllowed;
  }
}

export function noSuchForward(name: string): ProtocolError {
  const message = `there is no forward ${name}: "sidelog forward list" shows those that you may see`;
  return new ProtocolError(ErrorCode.POSITION_NOT_FOUND, { message });
}
