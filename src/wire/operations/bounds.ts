// A bound keeps a bulk change away from records that arrive later. It is sent as a critical TLV, because release 0.10
// would otherwise ignore it and change those records too.
import { ErrorCode, ProtocolError } from '../errors.ts';

/** Names the cause if a server refuses the request because it does not know the bound `name`. */
export async function explainRefusedBound<Response>(
  name: string,
  bound: number | undefined,
  pending: Promise<Response>,
): Promise<Response> {
  try {
    return await pending;
  } catch (error) {
    const isUnsupported = error instanceof ProtocolError && error.status === ErrorCode.UNSUPPORTED_FEATURE;
    if (bound === undefined || !isUnsupported || error.detail.field !== 'ext') throw error;
    const message =
      'nothing was changed, because the server or the leader of the log runs release 0.10, which cannot exclude ' +
      `records that arrive later. Upgrade all nodes. To include those records instead, omit "${name}", or run ` +
      'the sidelog command with --yes';
    throw new ProtocolError(ErrorCode.UNSUPPORTED_FEATURE, { message });
  }
}
