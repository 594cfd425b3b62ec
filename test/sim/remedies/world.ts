// The check of remedies. Workloads build a history, and two sites continue from its disks: an undamaged twin, and one
// that is damaged and then gets a remedy. Each difference must follow from the destroyed bytes, and must be announced.
import { ACCEPTED_LOSS } from '../../../src/replica/modules/accepted-loss.ts';
import { SKIPPED_RANGES } from '../../../src/replica/modules/skipped-ranges.ts';
import { MODULES } from '../../../src/replica/modules/states.ts';
import { ProtocolError } from '../../../src/wire/errors.ts';
import { Prng } from '../../support/prng.ts';
import { demand, Violation } from '../core/failure.ts';
import type { Scheduler } from '../core/scheduler.ts';
import { useScheduler } from '../push/timers.ts';
import type { WorldResult } from '../world.ts';
import { Facts, labelsIn } from './facts.ts';
import { describeFaults } from './faults.ts';
import { Incident } from './incident.ts';
import { Loss } from './loss.ts';
import { Recorder } from './recorder.ts';
import { REMEDIES, type Remedy } from './remedies.ts';
import { type Ending, RemedySite } from './site.ts';
import type { Branch, Workload } from './workload.ts';
import { allWorkloads } from './workloads/all.ts';

const ENDINGS: readonly Ending[] = ['shutdown', 'kill', 'kill', 'power cut'];
/** To save time, a run has only this many workloads, unless its seed is a multiple of ALL_WORKLOADS_EVERY. */
const WORKLOAD_COUNTS = { node: 4, cluster: 2 };
const ALL_WORKLOADS_EVERY = 49;
const PHASE_SECONDS_MAX = 600;

/** A workload stops at its first `failure`, while the others continue. */
type Observation = Branch & { readonly workload: Workload; failure: Violation | null };

export class RemedyWorld {
  readonly #seed: number;
  readonly #remedy: Remedy;
  readonly #workloads: readonly Workload[];
  readonly #createSite: () => RemedySite;
  #site: RemedySite;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const prng = new Prng(seed ^ 0x4e3ed1);
    this.#remedy = REMEDIES[seed % REMEDIES.length]!;
    const { nodeCount } = this.#remedy;
    const count = WORKLOAD_COUNTS[nodeCount === 1 ? 'node' : 'cluster'];
    const named = allWorkloads().filter(({ log }) => process.env['WORKLOADS']?.split(',').includes(log));
    const drawn = prng.shuffle(allWorkloads()).slice(seed % ALL_WORKLOADS_EVERY === 0 ? 0 : -count);
    this.#workloads = named.length > 0 ? named : drawn;
    // With equal seeds, a site would generate the ids of the original again.
    this.#createSite = () => new RemedySite(prng.next32(), nodeCount, this.#workloads, lines);
    this.#site = this.#createSite();
    this.#seed = seed;
  }

  get scheduler(): Scheduler {
    return this.#site.scheduler;
  }

  async run(): Promise<WorldResult> {
    const built = await this.#phase('the history', () => this.#build());
    if (built.violation !== null) return built;
    const image = this.#site.image();
    const branch = (): Incident => {
      this.#site = this.#createSite();
      this.#site.mount(image);
      return new Incident(this.#site);
    };
    let expected: Observation[] = [];
    const twin = branch();
    const undamaged = await this.#phase('the twin', async () => {
      await twin.site.start();
      expected = await observe(twin);
      compare(twin, expected, expected);
    });
    if (undamaged.violation !== null) return undamaged;
    const incident = branch();
    return this.#phase(this.#remedy.name, async () => {
      await this.#remedy.apply(incident);
      compare(incident, await observe(incident), expected);
    });
  }

  async #phase(name: string, work: () => Promise<void>): Promise<WorldResult> {
    const site = this.#site;
    useScheduler(site.scheduler);
    site.say(`phase: ${name}`);
    const result = await site.run(async () => {
      let isOver = false;
      // The scheduler needs a first event, or it would skip to the end of the phase.
      site
        .sleep(0)
        .then(work)
        .then(
          () => {
            isOver = true;
          },
          (error: unknown) => site.failed(asViolation(error)),
        );
      await site.pass(PHASE_SECONDS_MAX, () => isOver);
      demand(isOver, 'stuck', () => 'a request did not end');
    });
    if (result.violation !== null) result.violation.message += `\n  phase: ${name}`;
    return { ...result, seed: this.#seed };
  }

  async #build(): Promise<void> {
    const site = this.#site;
    const covered = allWorkloads().flatMap(({ modules, clusterModules = [] }) => [
      ...modules,
      ...clusterModules,
    ]);
    // Only damage creates this state, so no workload can have it in its history.
    covered.push(ACCEPTED_LOSS, SKIPPED_RANGES);
    const uncovered = MODULES.find((module) => !covered.includes(module));
    demand(
      !uncovered,
      'coverage',
      () => `a workload in test/sim/remedies/ must cover state module ${uncovered!.id}`,
    );
    const isFormed = (): boolean => !site.isCluster || site.cluster.unfinished() === '';
    await site.start();
    await site.until('the cluster forms', isFormed);
    await Promise.all(this.#workloads.map((workload) => build(site, workload)));
    await site.until('every log has its replicas', isFormed);
    await site.stop(site.prng.pick(ENDINGS));
  }
}

async function build(site: RemedySite, workload: Workload): Promise<void> {
  const { log, modules, clusterModules = [] } = workload;
  const recorder = new Recorder(site, log);
  await workload.build(recorder);
  const unused = [...modules, ...(site.isCluster ? clusterModules : [])].find(
    (one) => !recorder.usedModules.has(one),
  );
  demand(!unused, 'coverage', () => `the workload ${log} did not use state module ${unused!.id}`);
}

async function observe({ site, workloads, casualties, deletedLogs }: Incident): Promise<Observation[]> {
  const observations = workloads.map((workload): Observation => {
    const loss = casualties.get(workload)?.loss ?? new Loss();
    return { site, client: site.client, workload, loss, facts: new Facts(), failure: null };
  });
  const forEach = (step: (observation: Observation) => Promise<void>): Promise<unknown> =>
    Promise.all(
      observations.map(async (one) => {
        if (deletedLogs.has(one.workload.log)) return;
        one.failure ??= await step(one).then(() => null, asViolation);
      }),
    );
  await forEach((one) =>
    one.workload.resume(one).then(() => one.workload.probe(one, `<${one.workload.log} new>`)),
  );
  await site.stop(site.prng.pick(ENDINGS));
  await site.start();
  await forEach((one) => one.workload.probe(one, `<${one.workload.log} restarted>`));
  return observations;
}

/** Throws one violation that has the first problem of each workload. */
function compare(
  { casualties }: Incident,
  actual: readonly Observation[],
  expected: readonly Observation[],
): void {
  const problems = actual.flatMap(({ workload, facts, failure }, i) => {
    const { announcements = [], damages = [] } = casualties.get(workload) ?? {};
    const [first, ...others] = facts
      .compare(expected[i]!.facts, labelsIn(announcements))
      .concat(failure ?? []);
    if (first === undefined) return [];
    first.message += ` (${workload.log}, and ${others.length} more)`;
    for (const damage of damages) first.message += `\n      ${describeFaults(damage)}`;
    return first;
  });
  if (problems.length === 0) return;
  throw Object.assign(problems[0]!, { message: problems.map(({ message }) => message).join('\n  ') });
}

function asViolation(error: unknown): Violation {
  if (error instanceof Violation) return error;
  if (error instanceof ProtocolError) return new Violation('unavailable', `${error.code}: ${error.message}`);
  return new Violation('crash', (error as Error).stack ?? String(error));
}
