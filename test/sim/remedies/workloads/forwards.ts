// Forwards to an HTTP endpoint, the hub and Kafka. Each has delivered records, dead letters and a backlog at the time of
// the damage. Every intact record must arrive.
import type { Forwards } from '../../../../src/features/forwards/forwards.ts';
import { kafkaUpstream } from '../../../../src/features/forwards/kafka-target/upstream.ts';
import { FORWARD_DEFAULTS } from '../../../../src/features/forwards/settings.ts';
import type { Delivery, Forward, HttpAnswer, Upstream } from '../../../../src/features/forwards/upstream.ts';
import { FORWARDS } from '../../../../src/replica/modules/forwards/forwards.ts';
import { FORWARD_GAPS } from '../../../../src/replica/modules/forwards/gaps.ts';
import { KAFKA_ROUNDS } from '../../../../src/replica/modules/forwards/kafka-rounds.ts';
import type { AnyModule } from '../../../../src/replica/modules/module.ts';
import { defaultDeadLetterLog } from '../../../../src/wire/dead-letter.ts';
import type { ForwardStatus } from '../../../../src/wire/forwards/described-forwards.ts';
import { HUB_LOG, HubUpstream } from '../../delivery/hub-upstream.ts';
import { ADMIN } from '../../delivery/stage.ts';
import { KAFKA_DEFAULTS, ModelClient, ModelKafka, NOT_SENT, responseOf } from '../../kafka-forward/model.ts';
import type { SimNode } from '../../node/sim-node.ts';
import type { Recorder } from '../recorder.ts';
import { alter, append, countOf, create, readValues } from '../requests.ts';
import type { RemedySite } from '../site.ts';
import type { Branch, Workload } from '../workload.ts';

abstract class ForwardWorkload implements Workload {
  abstract readonly log: string;
  abstract readonly modules: readonly AnyModule[];
  protected readonly values: string[] = [];
  /** The site that builds the history. Only there does the target reject records or fail. */
  protected original: RemedySite | null = null;
  #hasOutage = false;
  /** The sites at which the operator has moved the forward back, so that duplicates are intended. */
  readonly #rewound = new Set<RemedySite>();

  protected abstract createUpstream(site: RemedySite, node: SimNode): Upstream;
  /** Returns all values that the target has accepted. */
  protected abstract received(site: RemedySite): Promise<string[]>;

  forwardOn(site: RemedySite, node: SimNode): Forward {
    const { log } = this;
    const settings = {
      ...FORWARD_DEFAULTS,
      name: log,
      log,
      target: log,
      deadLetterLog: defaultDeadLetterLog(log),
    };
    return { settings, upstream: this.createUpstream(site, node) };
  }

  async build(recorder: Recorder): Promise<void> {
    const { site, client } = recorder;
    this.original = site;
    await create(client, this.log);
    await this.#control(site, (engine) => engine.ensurePositions(this.log));
    await alter(client, this.log, { dropRead: recorder.prng.chance(0.5) });
    await this.deliver(recorder);
    // The forward stores its position in the background.
    await recorder.track(() => site.sleep(1_500));
    this.#hasOutage = true;
    await this.#write(recorder);
  }

  async afterPutBack(site: RemedySite): Promise<void> {
    await this.#drain(site);
    const { lastError } = await this.#control(site, (engine) => engine.status(ADMIN, this.log));
    const advice = /forward skipped .*? "sidelog forward move \S+ (\d+)"/.exec(lastError);
    if (advice === null) return;
    await this.#control(site, (engine) => engine.move(ADMIN, this.log, Number(advice[1])));
    this.#rewound.add(site);
  }

  async resume({ site, loss, facts }: Branch): Promise<void> {
    await this.#drain(site);
    await this.#control(site, (engine) => engine.retryDead(ADMIN, this.log, {}));
    await this.#drain(site);
    const received = await this.received(site);
    for (const value of this.values) {
      const count = Math.min(countOf(received, value), this.#rewound.has(site) ? 1 : Infinity);
      facts.add(`the delivery count of ${value}`, count, {
        records: count === 0 && loss.hasRecord(value),
        forwards:
          count > 1 && this.modules.some((module) => module !== FORWARD_GAPS && loss.hitsModule(module)),
      });
    }
  }

  async probe({ site, client, facts }: Branch, value: string): Promise<void> {
    await append(client, this.log, { value });
    await this.#drain(site);
    facts.add(`the delivery count of ${value}`, countOf(await this.received(site), value));
  }

  protected async deliver(recorder: Recorder): Promise<void> {
    await this.#write(recorder);
    await this.#drain(recorder.site);
  }

  protected isDown(site: RemedySite): boolean {
    return !site.isHubReachable || (site === this.original && this.#hasOutage);
  }

  protected rejects(site: RemedySite, offset: number): boolean {
    return site === this.original && offset % 5 === 2;
  }

  #write(recorder: Recorder): Promise<void> {
    const write = (): Promise<unknown> => {
      this.values.push(recorder.newValue());
      return append(recorder.client, this.log, { value: this.values.at(-1)! });
    };
    return recorder.shuffle(4, 12, [() => recorder.track(write)]);
  }

  #control<T>({ client, engines }: RemedySite, request: (engine: Forwards) => Promise<T>): Promise<T> {
    return client.call(() => request(engines.get(client.node)!.forwards));
  }

  #drain(site: RemedySite): Promise<void> {
    let status: ForwardStatus;
    return site.until(
      () => `the forward sends everything (${status.state}: ${JSON.stringify(status.lastError)})`,
      async () => {
        status = await this.#control(site, (engine) => engine.status(ADMIN, this.log));
        if (JSON.stringify(status).includes('forward new-origin')) {
          await this.#control(site, (engine) => engine.newOrigin(ADMIN, this.log));
        }
        return (await this.#control(site, (engine) => engine.wait(ADMIN, this.log, { timeoutMs: 500 })))
          .isDone;
      },
    );
  }
}

export class HttpForwardWorkload extends ForwardWorkload {
  readonly log = 'webhooks';
  readonly modules = [FORWARDS];

  protected createUpstream(site: RemedySite, { process }: SimNode): Upstream {
    const send = ({ records }: Delivery): Promise<HttpAnswer> => {
      const isRejected = records.some(({ offset }) => this.rejects(site, offset));
      const status = this.isDown(site) ? 503 : isRejected ? 400 : 200;
      if (status === 200) site.deliveries.push(...records.map(({ value }) => String(value)));
      return new Promise((resolve) =>
        process!.later(1_000, () => resolve({ status, retryAfterMs: 0, text: '' })),
      );
    };
    return { kind: 'http', joinsWith: () => () => true, send, close: () => {} };
  }

  protected async received(site: RemedySite): Promise<string[]> {
    return [...this.original!.deliveries, ...site.deliveries];
  }
}

export class HubForwardWorkload extends ForwardWorkload {
  readonly log = 'outbox';
  readonly modules = [FORWARDS, FORWARD_GAPS];

  protected createUpstream(site: RemedySite, { process }: SimNode): Upstream {
    const hubRefuses = (from: number): boolean => {
      if (this.isDown(site)) throw new Error('the hub is unreachable');
      return this.rejects(site, from);
    };
    return new HubUpstream(site, { nodes: [site.hub.node] }, process!, { hubHas: () => {}, hubRefuses });
  }

  protected async received({ hub }: RemedySite): Promise<string[]> {
    return [...this.original!.deliveries, ...(await readValues(hub, HUB_LOG))];
  }

  /** The hub's log is replaced once, so that the forward stores a gap. */
  protected override async deliver(recorder: Recorder): Promise<void> {
    const { hub } = recorder.site;
    await create(hub, HUB_LOG);
    await super.deliver(recorder);
    recorder.site.deliveries.push(...(await readValues(hub, HUB_LOG)));
    await hub.call((logs) => logs.delete({ log: HUB_LOG }));
    await create(hub, HUB_LOG);
    await super.deliver(recorder);
  }
}

/** During the outage Kafka still describes the topic, so the damage finds a round in flight. */
export class KafkaForwardWorkload extends ForwardWorkload {
  readonly log = 'clicks';
  readonly modules = [FORWARDS, KAFKA_ROUNDS];
  readonly #clusters = new Map<RemedySite, ModelKafka>();

  override forwardOn(site: RemedySite, node: SimNode): Forward {
    const { settings, upstream } = super.forwardOn(site, node);
    return { settings: { ...settings, kafka: KAFKA_DEFAULTS }, upstream };
  }

  protected createUpstream(site: RemedySite): Upstream {
    const kafka = this.#clusterOf(site);
    const client = new ModelClient(kafka);
    client.respond = (_, append) => (this.isDown(site) ? NOT_SENT : responseOf(append()));
    kafka.isInvalid = ({ value }) => this.rejects(site, this.values.indexOf(value!));
    return kafkaUpstream(client);
  }

  protected async received(site: RemedySite): Promise<string[]> {
    return this.#clusterOf(site).records.map(({ value }) => value!);
  }

  /** Each branch continues with a copy of the original cluster, which remembers its producers. */
  #clusterOf(site: RemedySite): ModelKafka {
    if (!this.#clusters.has(site)) {
      const kafka = this.#clusters.get(this.original!)?.clone() ?? new ModelKafka(2, () => 0);
      kafka.configs.set('message.timestamp.after.max.ms', String(Number.MAX_SAFE_INTEGER));
      this.#clusters.set(site, kafka);
    }
    return this.#clusters.get(site)!;
  }
}
