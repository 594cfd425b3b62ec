// A simulation with crons on one node or a cluster. While faults happen, an app keeps setting the same
// schedules and a slow worker makes one cron skip. Then every node loses power, and each due time must have one
// record or be counted.
import { walkBatches } from '../../../src/client/batches.ts';
import { CLOCK_ERROR_MS } from '../../../src/features/cron/stats.ts';
import { CronHeader, type CronInfo } from '../../../src/wire/schedules/cron.ts';
import { Settle } from '../../../src/wire/groups/groups.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as messages from '../../../src/wire/messages.ts';
import { LIST_CRONS, SET_CRON } from '../../../src/wire/operations/cron.ts';
import { CLAIM, DEFINE_GROUP, SETTLE } from '../../../src/wire/operations/groups.ts';
import { FETCH_LINEARIZABLE, From, Op } from '../../../src/wire/ops.ts';
import { cronRequest, encoded } from '../../features/cron/requests.ts';
import { demand } from '../core/failure.ts';
import { App } from '../delivery/app.ts';
import { Installation, Stage } from '../delivery/stage.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { WorldResult } from '../world.ts';
import { Ledger } from './ledger.ts';

const LOG = 'jobs';
const GROUP = 'workers';

function send(app: App, { op, request, response }, fields: object) {
  return app.get(op, request, { log: LOG, ...fields }, response);
}

export class CronWorld {
  readonly scheduler;
  readonly #stage: Stage;
  readonly #site: Installation;
  readonly #ledgers = [new Ledger('fast', 1000, ''), new Ledger('slow', 3000, '')];
  readonly #hasGroup: boolean;
  #horizonMs = 0;
  #readTo = 0;
  #isStopping = false;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const stage = new Stage(seed, lines);
    this.#stage = stage;
    this.scheduler = stage.scheduler;
    this.#site = new Installation(stage, 'n', stage.prng.pick([1, 1, 3, 3, 5]));
    this.#site.onUp = (node) => this.#watchClock(node);
    this.#site.onLogged = (text) => {
      if (!text.startsWith('cron rescheduled')) return;
      this.#ledgers.find(({ name }) => text.includes(`"cron":"${name}"`))!.corrections++;
    };
    // A group makes the node open the log at startup, which would hide a cron that does not.
    this.#hasGroup = stage.prng.chance(0.5);
    if (this.#hasGroup) this.#ledgers.push(new Ledger('gated', 1000, GROUP));
  }

  run(): Promise<WorldResult> {
    return this.#stage.run(() => this.#play());
  }

  async #play(): Promise<void> {
    const [stage, site] = [this.#stage, this.#site];
    const [admin, reader, worker] = ['admin', 'reader', 'worker'].map(
      (name) => new App(stage, name, site.nodes),
    );
    site.start();
    await stage.finish(this.#setUp(admin), () => 'the crons could not be set');
    const loops = [
      this.#repeat(2000, () => this.#set(admin, stage.prng.pick(this.#ledgers))),
      this.#repeat(200, () => this.#readToEnd(reader)),
      ...(this.#hasGroup ? [this.#repeat(300, () => this.#work(worker))] : []),
    ];
    site.beginFaults();
    await stage.pass(stage.options.seconds);
    site.heal();
    this.#isStopping = true;
    await stage.finish(Promise.all(loops), () => 'the apps did not stop');

    // After a restart each node trusts its clock, which is correct by now.
    site.cutPower();
    await this.#checkOpens();
    await stage.finish(this.#checkEnd(reader), () => 'the crons did not catch up');
  }

  async #setUp(admin: App): Promise<void> {
    await admin.create(LOG);
    const group = { group: GROUP, flags: 0, from: From.EARLIEST, value: 0, changes: {} };
    if (this.#hasGroup) await send(admin, DEFINE_GROUP, group);
    for (const ledger of this.#ledgers) await this.#set(admin, ledger);
  }

  async #repeat(pauseMsMax: number, work: () => Promise<void>): Promise<void> {
    while (!this.#isStopping) {
      await work();
      await this.#stage.sleep(this.#stage.prng.between(20, pauseMsMax));
    }
  }

  /** The schedule is always the same, and the record sometimes changes. */
  async #set(admin: App, ledger: Ledger): Promise<void> {
    const { name, everyMs, skipWhile } = ledger;
    const record = encoded({ value: this.#stage.prng.pick(['a', 'b']) });
    ledger.described(await send(admin, SET_CRON, cronRequest({ name, everyMs, skipWhile, record })));
  }

  async #work(worker: App): Promise<void> {
    const claim = { group: GROUP, maxRecords: 100, maxBytes: 0, waitMs: 0, leaseMs: 3000 };
    const { records } = await send(worker, CLAIM, claim);
    if (records.length === 0) return;
    await this.#stage.sleep(this.#stage.prng.pick([10, 10, 2500]));
    const settlements = records.map(({ token }) => ({
      token,
      action: Settle.DONE,
      delayMs: NONE,
      error: '',
    }));
    await send(worker, SETTLE, { group: GROUP, settlements });
  }

  #watchClock({ node }: SimNode): void {
    const { dueClock } = node!.context;
    const nowMs = dueClock.nowMs.bind(dueClock);
    dueClock.nowMs = () => {
      const ms = nowMs();
      this.#horizonMs = Math.max(this.#horizonMs, ms ?? 0);
      return ms;
    };
  }

  async #readToEnd(reader: App): Promise<void> {
    const limits = {
      flags: FETCH_LINEARIZABLE,
      positionName: '',
      minBytes: 0,
      maxBytes: 1 << 19,
      maxWaitMs: 0,
    };
    const fetch = { op: Op.FETCH, request: messages.fetchRequest, response: messages.fetchResponse };
    for (let end = Infinity; this.#readTo < end;) {
      const page = await send(reader, fetch, { from: From.OFFSET, value: this.#readTo, ...limits });
      const walk = walkBatches(page.batches, 0, page.batches.length, this.#readTo);
      for (const span of walk.spans) {
        for (const record of await span.records()) {
          const name = String(record.headers.find(([key]) => key === CronHeader.NAME)![1]);
          this.#ledgers.find((ledger) => ledger.name === name)!.appended(record, this.#horizonMs);
        }
      }
      this.#stage.counters.recordsRead += walk.nextOffset - this.#readTo;
      [this.#readTo, end] = [walk.nextOffset, page.committedEnd];
    }
  }

  /** No client sends a request meanwhile. */
  async #checkOpens(): Promise<void> {
    const isOpen = ({ node }: SimNode): boolean => Boolean(node?.directory.find(LOG)?.here?.replica);
    const isOpenSomewhere = (): boolean => this.#site.nodes.some(isOpen);
    await this.#stage.pass(60, isOpenSomewhere);
    demand(isOpenSomewhere(), 'opens', () => 'no node has opened the log a minute after the restart');
  }

  async #checkEnd(reader: App): Promise<void> {
    const list = async (): Promise<CronInfo[]> =>
      (await send(reader, LIST_CRONS, { flags: 0, name: '', after: '' })).crons;
    const latestDue = (): number => this.#site.nodes[0]!.clock.wallMs() + CLOCK_ERROR_MS + 10_000;
    let before = await list();
    while (before.some(({ lateMs, nextDue }) => lateMs > 0 || nextDue > latestDue())) {
      await this.#stage.sleep(330);
      before = await list();
    }
    await this.#readToEnd(reader);
    const after = await list();
    for (const ledger of this.#ledgers) {
      const [least, most] = [before, after].map((all) => all.find(({ name }) => name === ledger.name)!);
      ledger.described(most);
      const message = (): string => `${ledger.name} has ${ledger.records} records, but counts ${most.runs}`;
      demand(ledger.records >= least.runs && ledger.records <= most.runs, 'once', message);
    }
  }
}
