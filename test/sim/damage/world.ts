// Rounds of damage to the files of all nodes at once, under load and mixed with crashes. A plan knows which entries keep
// a good copy, and so whether the nodes must repair everything or only report the loss.
import { replicaOf } from '../cluster.ts';
import { TraceKind } from '../core/trace.ts';
import { JOURNAL_FILES } from '../journal/parser.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { WorldResult } from '../world.ts';
import { Apps } from './apps.ts';
import type { Fault } from './faults.ts';
import { acceptsAppends, filesAreComplete, servesEverything } from './healing.ts';
import { reportsLosses, servesIntactRecords } from './losses.ts';
import { isRepairable, Plan } from './plan.ts';
import { type Ending, SECOND_US, Site } from './site.ts';
import { Survey } from './survey.ts';
import { drawRounds, type Round, type RoundWishes } from './rounds.ts';

const BUSY_THINK_US = 16_000;
/** Few runs with every kind of target leave a corrupt frame between intact ones, so some runs damage only those. */
const RECENT_FRAMES_EVERY = 14;
const ENDINGS: readonly Ending[] = ['stop', 'kill', 'power', 'power', 'tear', 'tear'];

export interface DamageWishes extends RoundWishes {
  readonly nodeCount?: number;
}

export class DamageWorld {
  readonly scheduler;
  readonly #seed: number;
  readonly #wishes: DamageWishes;
  readonly #site: Site;
  readonly #apps: Apps;
  /** The faults that each disk may still have. */
  readonly #faults = new Map<SimNode, Fault[]>();
  /** Of all logs, including the catalog. */
  #uids: string[] = [];
  #round = '';

  constructor(seed: number, lines: ((line: string) => void) | null, wishes: DamageWishes = {}) {
    this.#seed = seed;
    this.#wishes = seed % RECENT_FRAMES_EVERY === 0 ? { targets: ['recent frame'], ...wishes } : wishes;
    this.#site = new Site(seed, wishes.nodeCount ?? (seed % 2 === 0 ? 1 : 3), lines);
    this.scheduler = this.#site.scheduler;
    this.#apps = new Apps(this.#site);
  }

  /** Never rejects. A failure is part of the result. */
  async run(): Promise<WorldResult> {
    const site = this.#site;
    const failed = (error: unknown) => site.failed(error);
    process.on('unhandledRejection', failed);
    await this.#work().catch(failed);
    process.off('unhandledRejection', failed);
    const { violation, trace, scheduler, counters } = site;
    if (violation !== null) {
      violation.message += `\n  ${this.#round}`;
      trace.say(TraceKind.CHECK, violation.message);
    }
    counters.journalFrames = site.journal?.frames ?? 0;
    const simulatedSeconds = scheduler.nowUs / SECOND_US;
    return {
      seed: this.#seed,
      violation,
      hash: trace.hash,
      events: scheduler.executed,
      simulatedSeconds,
      counters,
    };
  }

  async #work(): Promise<void> {
    const site = this.#site;
    await this.#install();
    for (const round of drawRounds(site.prng, site.isSingle, site.journal !== null, this.#wishes)) {
      await this.#load();
      await this.#interrupt(round);
      const plan = this.#damage(round);
      if (round.severity === 'temporary') await this.#startOnceWith(plan);
      await this.#restart(plan);
      if (round.severity !== 'permanent') {
        await this.#checkRecovery();
        continue;
      }
      await this.#checkLosses(plan);
      // The evidence of a loss must survive a restart.
      await site.takeDown(site.nodes, site.prng.pick(ENDINGS));
      await this.#restart(plan);
      await this.#checkLosses(plan);
    }
  }

  async #install(): Promise<void> {
    const site = this.#site;
    site.startAll();
    await site.allAreUp();
    if (!site.isSingle) await site.until('setup', () => site.cluster.unfinished());
    await this.#apps.createLogs();
    if (!site.isSingle) await site.until('setup', () => site.cluster.unfinished());
    for (const ledger of this.#apps.ledgers) await acceptsAppends(site, this.#apps, ledger);
    const slots = site.nodes.flatMap(({ node }) => [...node!.replicas.slots()]);
    for (const ledger of this.#apps.ledgers) ledger.uid = slots.find(({ name }) => name === ledger.name)!.uid;
    this.#uids = [...new Set(slots.map(({ uid }) => uid))];
    this.#apps.begin();
  }

  /** Appends quickly while segments roll, and perhaps lets one node fall behind. */
  async #load(): Promise<void> {
    const site = this.#site;
    const { prng, nodes } = site;
    this.#apps.thinkUs = BUSY_THINK_US;
    await site.pass(SECOND_US);
    for (let step = prng.between(1, 4); step > 0; step--) {
      for (const node of nodes) for (const uid of this.#uids) this.#perhapsRoll(node, uid);
      await site.pass(prng.next(SECOND_US / 2));
    }
    if (!site.isSingle && prng.chance(0.4)) {
      // A leader that is cut off keeps entries that its successor does not have.
      const [apart, ...others] = prng.shuffle(nodes.map(({ name }) => name));
      site.network.partition([apart!], others, 'both');
      site.counters.partitions++;
      await site.pass(prng.next(3 * SECOND_US));
    }
  }

  /** Takes all or some nodes down. The others are damaged while they run. */
  async #interrupt({ needsCrash }: Round): Promise<void> {
    const site = this.#site;
    const { prng } = site;
    if (needsCrash && prng.chance(0.5)) await this.#untilFrameIsUnsynced();
    const downChance = needsCrash ? 1 : prng.pick([0.3, 1]);
    const nodes = site.nodes.filter(() => prng.chance(downChance));
    await site.takeDown(nodes, prng.pick(ENDINGS.filter((ending) => !needsCrash || ending !== 'stop')));
    site.network.heal();
    this.#apps.thinkUs = SECOND_US / 2;
  }

  /** A power cut at this moment may tear the frame. */
  async #untilFrameIsUnsynced(): Promise<void> {
    const site = this.#site;
    let isSyncing = false;
    site.onOperation = (_node, { call, path }) => {
      isSyncing ||= call === 'sync' && JOURNAL_FILES.includes(path);
    };
    await site.pass(SECOND_US / 4, () => isSyncing);
    site.onOperation = null;
  }

  #perhapsRoll(node: SimNode, uid: string): void {
    const log = replicaOf(node, uid)?.log;
    if (!this.#site.prng.chance(0.3) || !log?.acceptsAppends) return;
    log.completeSegment();
    this.#site.counters.rolls++;
  }

  #damage({ severity, kinds, targets }: Round): Plan {
    const { prng, nodes, isSingle, counters } = this.#site;
    const remaining = (node: SimNode) =>
      (this.#faults.get(node) ?? []).filter((one) => one.remains(node.disk));
    for (const node of nodes) this.#faults.set(node, remaining(node));
    const earlier = new Map(this.#faults);
    const setting = { isSingle, uids: this.#uids, trimmedUid: this.#apps.trimmedLedger.uid };
    const surveys = nodes.map((node) => new Survey(node, setting));
    const plan = new Plan(surveys, ({ node }) => earlier.get(node)!);
    // A cluster may replace a replica before its files return.
    const staysRepairable = severity === 'repairable' || (severity === 'temporary' && !isSingle);
    plan.draw(prng, {
      kinds,
      targets,
      uids: prng.chance(0.5) ? this.#uids : [prng.pick(this.#uids)],
      attempts: nodes.length * prng.pick(staysRepairable ? [2, 6, 16] : [1, 3, 8]),
      staysRepairable,
    });
    this.#round = `after ${severity} damage:\n  ${plan}`;
    this.#site.say(this.#round);
    for (const [{ node }, faults] of plan.added) {
      for (const fault of faults) fault.apply(node.disk);
      for (const { kind, target } of faults) counters.ended(`${kind} ${target}`, 0);
      counters.bitRot += faults.length;
      this.#faults.set(node, [...earlier.get(node)!, ...faults]);
    }
    this.#apps.allowsDataLoss = !staysRepairable;
    this.#apps.readsInBackground = prng.chance(0.5);
    return plan;
  }

  /** The nodes run for a while, or fail to start. Then the faults end while the nodes are down. */
  async #startOnceWith(plan: Plan): Promise<void> {
    const site = this.#site;
    site.startAll();
    await site.pass(site.prng.between(1, 6) * SECOND_US);
    for (const ledger of site.isSingle ? this.#apps.ledgers : []) {
      await reportsLosses(this.#apps, site.nodes[0]!, ledger);
    }
    // A node without a journal creates another one. The operator shuts it down, which removes that one again.
    const lacksJournal = (faults: readonly Fault[]) =>
      JOURNAL_FILES.every((path) => faults.some((fault) => fault.kind === 'absent' && fault.touches(path)));
    const mustStop = [...plan.added.values()].some(lacksJournal);
    await site.takeDown(site.nodes, mustStop ? 'stop' : site.prng.pick(ENDINGS));
    for (const [{ node }, faults] of plan.added) for (const fault of faults) fault.undo(node.disk);
    site.say('the temporary faults end');
    this.#apps.allowsDataLoss = false;
  }

  /** Starts all nodes, and may crash some of them while they write to a damaged file. */
  async #restart(plan: Plan): Promise<void> {
    const site = this.#site;
    const { prng, scheduler } = site;
    const paths = new Set([...plan.added.values()].flat().map(({ path }) => path));
    let crashesLeft = prng.pick([0, 1, 3]);
    site.onOperation = (node, { call, path }) => {
      const isRepair = call !== 'read' && (paths.has(path) || node.node === null);
      if (crashesLeft === 0 || !isRepair || !prng.chance(node.node === null ? 0.01 : 0.1)) return;
      crashesLeft--;
      scheduler.after(prng.next(2_000), () => site.crash(node, prng.pick(ENDINGS)));
    };
    site.startAll();
    await site.pass(4 * SECOND_US);
    site.onOperation = null;
    await site.pass(2_000);
    await site.allAreUp();
  }

  async #checkRecovery(): Promise<void> {
    const site = this.#site;
    const apps = this.#apps;
    for (const ledger of apps.ledgers) await acceptsAppends(site, apps, ledger);
    if (!apps.readsInBackground) {
      // Only the scrubber can find the damage now, and idle logs may be closed.
      apps.isPaused = site.prng.chance(0.5);
      await filesAreComplete(site, this.#uids);
      apps.isPaused = false;
    }
    for (const node of site.nodes) {
      for (const ledger of apps.ledgers) await servesEverything(site, apps, node, ledger);
    }
    await filesAreComplete(site, this.#uids);
  }

  async #checkLosses(plan: Plan): Promise<void> {
    const site = this.#site;
    const apps = this.#apps;
    for (const ledger of apps.ledgers) {
      for (const node of site.nodes) {
        await apps.append(node, ledger);
        await reportsLosses(apps, node, ledger);
      }
      if (!site.isSingle) continue;
      const forecasts = plan.forecasts(ledger.uid);
      await servesIntactRecords(site, apps, ledger, forecasts[0]!);
      if (isRepairable(forecasts)) await acceptsAppends(site, apps, ledger);
    }
  }
}
