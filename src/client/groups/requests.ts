// Sends CLAIM, SETTLE and EXTEND for one group. Unless it must wait for queued appends, each request is written to
// the connection before its method returns, so requests made in the same event loop turn are sent together. All three
// are retried after any transient failure. If the response to a claim is lost, the claim ends when its lease expires.
import { OUTCOME_NAMES } from '../../wire/groups/described-groups.ts';
import { FieldError, nullIf } from '../../wire/errors.ts';
import * as wire from '../../wire/groups/groups.ts';
import { TOKEN_SIZE } from '../../wire/groups/tokens.ts';
import { type JobResult, missingResult } from '../../wire/groups/job-outcomes.ts';
import { settleWithResults } from '../../wire/groups/job-status.ts';
import { CLAIM, EXTEND, SETTLE } from '../../wire/operations/groups.ts';
import { COMPLETE } from '../../wire/operations/outcomes.ts';
import type { ClientContext } from '../call.ts';
import { invoke } from '../invoke.ts';
import { checkName } from '../options.ts';
import type { LogRecord } from '../types.ts';
import type { ClaimOptions, TokenOutcome } from './types.ts';

/** Bytes reserved in a frame for its header, the log and group names, and the TLVs. */
const FRAME_RESERVE_SIZE = 1_024;
/** The size of a settlement in bytes, excluding its error text. */
const SETTLEMENT_SIZE = TOKEN_SIZE + 11;
/** The server reports TIMEOUT after 30 s, which is too late to save a lease at another node. */
const LEASE_STALL_MS = 5_000;

export interface Claimed {
  readonly token: Buffer;
  readonly record: LogRecord;
  readonly attempt: number;
  readonly alone: boolean;
  /** True if a push has marked the job, because its request broke together with others. */
  readonly wasInterrupted: boolean;
}

export interface ClaimAnswer {
  readonly claimed: readonly Claimed[];
  readonly leaseMs: number;
  readonly maxAttempts: number;
  readonly backlog: number;
  /** The group's attempt timeout, or 0 if it has none. */
  readonly timeoutMs: number;
  readonly keepsResults: boolean;
  /** Only a push asks for it. */
  readonly idSalt?: wire.ClaimResponse['idSalt'];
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

  /** True while settlements may be waiting for the client's queued appends. */
  get delaysSettlements(): boolean {
    return this.#context.link.sendQueue.delaysProgress;
  }

  /** Resolves with null if `signal` has ended the wait. */
  async claim(
    options: ClaimOptions,
    ofPush?: Pick<wire.ClaimRequest, 'keyLimits' | 'wantsIdSalt'>,
  ): Promise<ClaimAnswer | null> {
    const {
      limit = 1,
      maxBytes = 0,
      maxWaitMs = 0,
      leaseMs = 0,
      name: workerName = this.#workerName,
      signal,
    } = options;
    const timeoutMs = this.#context.requestTimeoutMs + maxWaitMs;
    const how = { map: claimAnswerOf, timeoutMs, signal, withJobs: { workerName } };
    const request = this.#named({ maxRecords: limit, maxBytes, waitMs: maxWaitMs, leaseMs, ...ofPush });
    return invoke(this.#context, CLAIM, request, how).catch(nullIf('CANCELED'));
  }

  settle(all: readonly wire.Settlement[]): Promise<TokenOutcome[]> {
    if (all.every(({ result }) => result === undefined)) return this.#settle(all);
    return settleWithResults(all, {
      settle: (plain) => this.#settle(plain),
      complete: (done) => this.#complete(done),
    });
  }

  /** Settles attempts that failed together. The group gives each job one such attempt back, and marks it. */
  protected settleInterrupted(all: readonly wire.Settlement[]): Promise<TokenOutcome[]> {
    return this.#settle(all, true);
  }

  async #complete(all: readonly (JobResult & { token: Buffer })[]): Promise<TokenOutcome[]> {
    const sizeOf = ({ result }: JobResult): number => SETTLEMENT_SIZE + result.length;
    const sizeMax = (this.#context.link.server?.maxFrame ?? Infinity) - FRAME_RESERVE_SIZE;
    const fitting = all.map((one) => {
      if (sizeOf(one) <= sizeMax) return one;
      const reason = "the result does not fit the server's --max-frame";
      this.#context.warnOnce?.(`the result of a job of the log ${this.log} was dropped: ${reason}`);
      return { ...one, ...missingResult(reason) };
    });
    const answers = this.#inParts(fitting, sizeOf).map((completions) =>
      invoke(this.#context, COMPLETE, this.#named({ completions }), {
        map: outcomeNames(completions.length),
      }),
    );
    return joined(answers);
  }

  async #settle(all: readonly wire.Settlement[], isInterrupted?: true): Promise<TokenOutcome[]> {
    const sizeOf = ({ error }: wire.Settlement): number => SETTLEMENT_SIZE + Buffer.byteLength(error);
    const answers = this.#inParts(all, sizeOf).map((settlements) =>
      invoke(this.#context, SETTLE, this.#named({ settlements, isInterrupted }), {
        map: outcomeNames(settlements.length),
        stallMs: LEASE_STALL_MS,
      }),
    );
    return joined(answers);
  }

  /** Extends leases. `leaseMs` sets a new lease length for this and later extensions. */
  async extend(all: readonly Buffer[], leaseMs?: number): Promise<TokenOutcome[]> {
    const withJobs = { workerName: this.#workerName };
    const request = this.#named({ leaseMs });
    const answers = this.#inParts(all, () => TOKEN_SIZE).map((tokens) =>
      invoke(
        this.#context,
        EXTEND,
        { ...request, tokens },
        { map: outcomeNames(tokens.length), withJobs, stallMs: LEASE_STALL_MS },
      ),
    );
    return joined(answers);
  }

  /**
   * Splits the items into parts that each fit in one request. An oversized frame would close the connection.
   */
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

  /** The spread comes last because, on Node 20, adding fields to an object copied with `...` is slow. */
  #named<T extends object>(fields: T): T & { log: string; group: string; logUid: Buffer | undefined } {
    return { log: this.log, group: this.group, logUid: this.#context.pins.get(this.log), ...fields };
  }
}

/** Concatenates the outcomes. There is usually one part, and that case avoids the slow `flat`. */
async function joined(parts: readonly Promise<TokenOutcome[]>[]): Promise<TokenOutcome[]> {
  return parts.length === 1 ? parts[0]! : (await Promise.all(parts)).flat();
}

/** Returns a converter that requires one known outcome for each of `count` tokens. */
function outcomeNames(count: number): (response: { outcomes: wire.Outcome[] }) => TokenOutcome[] {
  return ({ outcomes }) => {
    const names = outcomes.map((outcome) => OUTCOME_NAMES[outcome]);
    if (names.length !== count || names.some((name) => name === undefined)) throw new FieldError('outcomes');
    return names;
  };
}

function claimAnswerOf({
  records,
  leaseMs,
  maxAttempts,
  backlog,
  timeoutMs = 0,
  resultSizeMax,
  idSalt,
}: wire.ClaimResponse): ClaimAnswer {
  const keepsResults = resultSizeMax !== undefined;
  return { claimed: records.map(claimedOf), leaseMs, maxAttempts, backlog, timeoutMs, keepsResults, idSalt };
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
    wasInterrupted: (flags & wire.CLAIMED_INTERRUPTED) !== 0,
  };
}
