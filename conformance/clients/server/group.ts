// The one group of the scripted server. It has no clock: a case offers its jobs and takes their leases away.
import { randomBytes } from 'node:crypto';
import type { Answer } from '../../mock/store.ts';
import { encodeRecord } from '../../wire/batch.ts';
import type { RequestOf } from '../../wire/layouts.ts';
import { TOKEN_SIZE } from '../../wire/layouts.ts';
import type { Fields, Request } from './request.ts';

const ACTIONS = ['', 'DONE', 'AGAIN', 'RELEASE', 'DEAD', 'SNOOZE'] as const;
export const OUTCOMES = { OK: 0, ALREADY_SETTLED: 1, TAKEN_OVER: 2, EXPIRED: 3, UNKNOWN_TOKEN: 4 } as const;
const AT_CLAIM_NUMBER = 20;

export interface Job {
  readonly offset: number;
  readonly value: string;
  readonly token: Buffer;
  readonly attempt: number;
  /** The encoded record. */
  readonly record: Buffer;
  /** The CLAIM that received the job. */
  claim: Request | null;
  /** What EXTEND gets. */
  lease: keyof typeof OUTCOMES;
  extensions: number;
  /** All that have taken effect or were refused, in order. */
  readonly settlements: { readonly action: string; readonly error: string; readonly delayMs: number }[];
}

interface WaitingClaim {
  readonly request: Request;
  readonly reply: (answer: Answer) => void;
  readonly timer: NodeJS.Timeout;
}

export class ScriptedGroup {
  leaseMs = 600_000;
  maxAttempts = 10;
  firstOffset = 40;
  readonly #jobs: Job[] = [];
  readonly #waiting = new Set<WaitingClaim>();

  /** A redelivery is offered as a job of its own, with the earlier `offset` and a new token. */
  offer(value: string, options: Partial<Pick<Job, 'offset' | 'attempt' | 'record'>> = {}): Job {
    const {
      offset = this.firstOffset + this.#jobs.length,
      attempt = 2,
      record = encodeRecord({ value }),
    } = options;
    const token = randomBytes(TOKEN_SIZE);
    token.writeBigUInt64BE(BigInt(offset), AT_CLAIM_NUMBER);
    const job: Job = {
      offset,
      value,
      token,
      attempt,
      record,
      claim: null,
      lease: 'OK',
      extensions: 0,
      settlements: [],
    };
    this.#jobs.push(job);
    for (const claim of this.#waiting) this.#serve(claim, false);
    return job;
  }

  claim(request: Request, reply: WaitingClaim['reply']): void {
    const timer = setTimeout(
      () => this.#serve(claim, true),
      Math.min(600_000, Number(request.fields['wait_ms'])),
    );
    const claim = { request, reply, timer: timer.unref() };
    this.#waiting.add(claim);
    this.#serve(claim, false);
  }

  /** Responds to the waiting CLAIMs without jobs, as when their wait has ended. */
  endWaits(): void {
    for (const claim of this.#waiting) this.#serve(claim, true);
  }

  cancel({ connection, id }: Request): void {
    for (const claim of this.#waiting) {
      if (claim.request.connection === connection && claim.request.id === id)
        this.#end(claim, { error: 'CANCELED' });
    }
  }

  extend({ tokens }: RequestOf<'EXTEND'>): Fields {
    const outcomes = tokens.map((token) => {
      const job = this.#jobOf(token);
      if (job === undefined) return OUTCOMES.UNKNOWN_TOKEN;
      job.extensions++;
      return OUTCOMES[job.lease];
    });
    return { outcomes };
  }

  settle({ settlements }: RequestOf<'SETTLE'>): Fields {
    const outcomes = settlements.map(({ token, action, error = '', delay_ms: delay }) => {
      const job = this.#jobOf(token!);
      if (job === undefined) return OUTCOMES.UNKNOWN_TOKEN;
      job.settlements.push({ action: ACTIONS[action!] ?? `action ${action}`, error, delayMs: Number(delay) });
      if (job.lease !== 'OK' && job.lease !== 'EXPIRED') return OUTCOMES[job.lease];
      job.lease = 'ALREADY_SETTLED';
      return OUTCOMES.OK;
    });
    return { outcomes };
  }

  #jobOf(token: Buffer): Job | undefined {
    return this.#jobs.find((job) => job.token.equals(token));
  }

  #serve(claim: WaitingClaim, isOver: boolean): void {
    if (!claim.request.isOpen) return;
    const limit = Number(claim.request.fields['max_records']) || 1;
    const jobs = this.#jobs.filter((job) => job.claim === null).slice(0, limit);
    if (jobs.length === 0 && !isOver) return;
    for (const job of jobs) job.claim = claim.request;
    const records = jobs.map(({ token, offset, attempt, record }) => {
      return { token, offset: BigInt(offset), term: 1n, attempt, record };
    });
    const backlog = BigInt(this.#jobs.filter(({ lease }) => lease !== 'ALREADY_SETTLED').length);
    this.#end(claim, {
      fields: { lease_ms: this.leaseMs, max_attempts: this.maxAttempts, backlog, records },
    });
  }

  #end(claim: WaitingClaim, answer: Answer): void {
    clearTimeout(claim.timer);
    this.#waiting.delete(claim);
    claim.reply(answer);
  }
}
