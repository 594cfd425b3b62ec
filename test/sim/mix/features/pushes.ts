// A push in every server process, to a handler that fails some requests. A pushed job may be done only after
// the handler has responded with 200.
import type { Socket } from 'node:net';
import type { Endpoint, PushedJob, PushResponse } from '../../../../src/features/push/endpoint.ts';
import { Push } from '../../../../src/features/push/push.ts';
import { linkOver } from '../../../../src/wiring/push/pushes.ts';
import { connectTo } from '../connection.ts';
import { GroupOperator } from '../group-operator.ts';
import { type JobLog, jobId } from '../job-log.ts';
import type { Feature, Mix, Server } from '../mix.ts';

export class Pushes implements Feature {
  readonly #mix: Mix;
  readonly #operator: GroupOperator;

  constructor(mix: Mix, log: JobLog) {
    this.#mix = mix;
    this.#operator = new GroupOperator(mix, log, 'mail', {
      maxAttempts: 2,
      delayMs: 200,
      leaseMs: 5_000,
      isolation: false,
    });
  }

  attach(server: Server): void {
    const mix = this.#mix;
    const open = () => connectTo(mix.stage, server) as unknown as Socket;
    const link = linkOver(open, () => mix.prng.next32() / 2 ** 32);
    const endpoint: Endpoint = { probe: async () => {}, post: (job) => this.#handle(job), close: () => {} };
    const ports = { link, endpoint, logEvent: () => {}, workerName: server.process.name };
    const push = new Push(
      { ...this.#operator.names, target: '', parallel: 4 },
      { ...ports, shutdownTimeoutMs: 1_000 },
    );
    server.onEnd.add(() => push.close());
    void push.begin();
  }

  setUp(): Promise<void> {
    return this.#operator.setUp();
  }

  start(): void {
    this.#operator.start();
  }

  finish(): Promise<void> {
    return this.#operator.finish();
  }

  async #handle({ record }: PushedJob): Promise<PushResponse> {
    const mix = this.#mix;
    const claim = { sentMs: mix.nowMs, ackedMs: mix.nowMs };
    const attempt = this.#operator.history.add(jobId(record), { claim, fence: 0 });
    await mix.sleepUpTo(mix.prng.pick([20, 20, 1_000]));
    if (mix.isFaulty && mix.prng.chance(0.03)) throw new Error('connection reset');
    const status = mix.isFaulty && mix.prng.chance(0.3) ? mix.prng.pick([500, 500, 500, 503]) : 200;
    if (status === 200) attempt.success = { result: '', atMs: mix.nowMs };
    mix.stage.say(`mix: the handler responds to ${jobId(record)} with ${status}`);
    const content = { contentType: undefined, body: Buffer.alloc(0), text: () => '' };
    return { status, retryAfterMs: null, isDead: false, ...content };
  }
}
