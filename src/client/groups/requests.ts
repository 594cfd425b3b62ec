// CLAIM, SETTLE and EXTEND for one group. Each is written to the connection before its method returns, so
// requests of one turn leave together. All three are sent again after any failure that can pass: a claim
// whose answer was lost ends with its lease.
import { Reader } from '../../wire/bytes.ts';
import { OUTCOME_NAMES } from '../../wire/described-groups.ts';
import { ErrorCode, FieldError } from '../../wire/errors.ts';
import * as wire from '../../wire/groups.ts';
import type { Layout } from '../../wire/layout.ts';
import { Op } from '../../wire/ops.ts';
import { exchange } from '../call.ts';
import type { ClientContext } from '../call.ts';
import type { Feature } from '../features.ts';
import { checkName } from '../options.ts';
import type { LogRecord } from '../types.ts';
import type { ClaimOptions, TokenOutcome } from './types.ts';

/** Of a frame: room for its header, both names and the TLVs. */
const FRAME_RESERVE_SIZE = 1_024;
/** Bytes of a settlement besides its error text. */
const SETTLEMENT_SIZE = wire.TOKEN_SIZE + 11;

export interface Claimed {
  readonly token: Buffer;
  readonly record: LogRecord;
  readonly attempt: number;
  readonly alone: boolean;
}

export interface ClaimAnswer {
  readonly claimed: readonly Claimed[];
  readonly leaseMs: number;
  readonly maxAttempts: number;
  readonly backlog: number;
  /** 0 = none. */
  readonly timeoutMs: number;
}

export class GroupRequests {
  readonly log: string;
  readonly group: string;
  readonly #context: ClientContext;
  readonly #workerName: string | undefined;

  /** @throws TypeError */
  constructor(context: ClientContext, log: string, group: string, workerName?: string) {
    this.#context = context;
    this.#workerName = workerName;
    this.log = checkName('log', log);
    this.group = checkName('group', group);
  }

  /** Resolves with null if `signal` has ended the wait. */
  async claim(options: ClaimOptions): Promise<ClaimAnswer | null> {
    const {
      limit = 1,
      maxBytes = 0,
      maxWaitMs = 0,
      leaseMs = 0,
      name: workerName = this.#workerName,
      signal,
    } = options;
    const how = {
      op: Op.CLAIM,
      request: wire.claimRequest,
      answer: { read: readClaim },
      retry: 'always',
      feature: 'groups',
      extraMs: maxWaitMs,
      signal,
      withJobs: { workerName },
    } as const;
    const request = this.#named({ maxRecords: limit, maxBytes, waitMs: maxWaitMs, leaseMs });
    try {
      return await exchange(this.#context, how, request);
    } catch (error) {
      if ((error as { status?: number }).status === ErrorCode.CANCELED) return null;
      throw error;
    }
  }

  async settle(all: readonly wire.Settlement[]): Promise<TokenOutcome[]> {
    const sizeOf = ({ error }: wire.Settlement): number => SETTLEMENT_SIZE + Buffer.byteLength(error);
    const feature = all.some(({ action }) => action === wire.Settle.SNOOZE) ? 'jobs' : 'groups';
    const how = { op: Op.SETTLE, request: wire.settleRequest, feature } as const;
    const answers = this.#inParts(all, sizeOf).map((settlements) =>
      this.#outcomes(how, this.#named({ settlements }), settlements.length),
    );
    return joined(answers);
  }

  /** `leaseMs`: another length, from now on. */
  async extend(all: readonly Buffer[], leaseMs?: number): Promise<TokenOutcome[]> {
    const feature = leaseMs === undefined ? 'groups' : 'jobs';
    const withJobs = { workerName: this.#workerName };
    const how = { op: Op.EXTEND, request: wire.extendRequest, feature, withJobs } as const;
    const request = this.#named({ leaseMs });
    const answers = this.#inParts(all, () => wire.TOKEN_SIZE).map((tokens) =>
      this.#outcomes(how, { ...request, tokens }, tokens.length),
    );
    return joined(answers);
  }

  #outcomes<Q>(
    how: { op: Op; request: Layout<Q>; feature: Feature; withJobs?: NoInfer<Partial<Q>> },
    request: NoInfer<Q>,
    count: number,
  ): Promise<TokenOutcome[]> {
    const read = (r: Reader): TokenOutcome[] => {
      const names = wire.outcomesResponse.read(r).outcomes.map((outcome) => OUTCOME_NAMES[outcome]);
      if (names.length !== count || names.some((name) => name === undefined))
        throw new FieldError('outcomes');
      return names;
    };
    return exchange(this.#context, { answer: { read }, retry: 'always', ...how }, request);
  }

  /** Each part fits one request. A frame that is too large would end the connection. */
  #inParts<T>(items: readonly T[], sizeOf: (item: T) => number): T[][] {
    const sizeMax = (this.#context.link.server?.maxFrame ?? 0) - FRAME_RESERVE_SIZE;
    const parts: T[][] = [];
    let part: T[] | null = null;
    let size = 0;
    for (const item of items) {
      const itemSize = sizeOf(item);
      if (part === null || part.length === wire.CLAIM_RECORDS_MAX || size + itemSize > sizeMax) {
        part = [];
        parts.push(part);
        size = 0;
      }
      part.push(item);
      size += itemSize;
    }
    return parts;
  }

  /** The spread comes last, because on Node 20 a copy made by `...` is slow to take further fields. */
  #named<T extends object>(fields: T): T & { log: string; group: string; logUid: Buffer | undefined } {
    return { log: this.log, group: this.group, logUid: this.#context.pins.get(this.log), ...fields };
  }
}

/** There is mostly one part, and `flat` is slow. */
async function joined(parts: readonly Promise<TokenOutcome[]>[]): Promise<TokenOutcome[]> {
  return parts.length === 1 ? parts[0]! : (await Promise.all(parts)).flat();
}

function readClaim(r: Reader): ClaimAnswer {
  // A copy, because the records outlive the frame.
  const {
    records,
    leaseMs,
    maxAttempts,
    backlog,
    timeoutMs = 0,
  } = wire.claimResponse.read(new Reader(Buffer.from(r.rest())));
  return { claimed: records.map(claimedOf), leaseMs, maxAttempts, backlog, timeoutMs };
}

function claimedOf({ token, offset, appendTime, term, attempt, flags, record }: wire.ClaimedRecord): Claimed {
  const content = wire.contentOf(record);
  if (content === null) throw new FieldError('record');
  const { value, key, headers, clientTime } = content;
  return {
    token,
    record: { offset, value, key, headers, appendTime, clientTime, term },
    attempt,
    alone: (flags & wire.CLAIMED_ALONE) !== 0,
  };
}
