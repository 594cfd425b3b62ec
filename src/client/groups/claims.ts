// `client.claim`, `settle` and `extend`, for applications that manage leases themselves.
import { OUTCOME_SENTENCES } from '../../wire/groups/described-groups.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { fenceOf, tokenText } from '../../wire/groups/tokens.ts';
import { checkOptions } from '../options.ts';
import { CLAIM, EXTEND, parseSettlement, parseToken } from './options.ts';
import type { GroupRequests } from './requests.ts';
import type { Claim, ClaimOptions, ExtendOptions, Settlement, TokenOutcome } from './types.ts';

export async function claim(requests: GroupRequests, options: ClaimOptions | undefined): Promise<Claim[]> {
  const answer = await requests.claim(checkOptions('options', options, CLAIM));
  if (answer === null) return [];
  const { claimed, leaseMs, maxAttempts, timeoutMs } = answer;
  return claimed.map(({ record, token, attempt, alone }) => ({
    record,
    token: tokenText(token),
    fence: fenceOf(token),
    attempt,
    maxAttempts,
    leaseMs,
    timeoutMs,
    alone,
  }));
}

export async function settle(
  requests: GroupRequests,
  given: Settlement | readonly Settlement[],
): Promise<TokenOutcome | TokenOutcome[]> {
  if (Array.isArray(given)) return requests.settle(given.map(parseSettlement));
  return only(await requests.settle([parseSettlement(given as Settlement)]));
}

export async function extend(
  requests: GroupRequests,
  given: string | readonly string[],
  options: ExtendOptions | undefined,
): Promise<TokenOutcome | TokenOutcome[]> {
  const { leaseMs } = checkOptions('options', options, EXTEND);
  if (Array.isArray(given)) return requests.extend(given.map(parseToken), leaseMs);
  return only(await requests.extend([parseToken(given)], leaseMs));
}

/**
 * Returns the single outcome. Throws for an unknown token, which is a caller error; the other outcomes can
 * occur in a correct program.
 */
function only([outcome]: readonly TokenOutcome[]): TokenOutcome {
  if (outcome !== 'unknown-token') return outcome!;
  throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, {
    message: OUTCOME_SENTENCES[outcome],
    field: 'token',
  });
}
