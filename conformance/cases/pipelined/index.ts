// §9.6: crashes while writes of every kind overlap, and while the disk is slow, failing or full.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { checkLog } from '../restarts/check-state.ts';
import { extraRounds, hardestCrash } from '../restarts/rounds.ts';
import { summarize } from '../restarts/sequence.ts';
import { connect, type Ending, RestartedServer } from '../restarts/server.ts';
import { TrackedLog } from '../restarts/tracked-log.ts';
import { BurstWriter } from './bursts.ts';
import { type Load, Requests } from './requests.ts';
import { type Role, ROLES } from './roles.ts';

const define = area('durability', 'durability', ['hook:start', 'hook:kill']);

type Fault = 'slowsync' | 'failsync' | 'fill';

interface Round {
  readonly fault: Fault | null;
  readonly ending: Ending;
  readonly isIdle?: boolean;
}

interface Subject {
  readonly role: Role;
  readonly log: TrackedLog;
}

/** Long enough that a write which was acked too early is still unsynced when the hook has ended the server. */
const SLOW_SYNC_MS = 250;
/** A round lasts until each log has finished a burst. A server whose disk fails may never respond. */
const FIRST_BURST_MS = 5_000;
const BURSTS_MAX = 200;

/** Runs the action on all logs at once. A failure names the seed, the round and the log. */
async function forEachLog(
  subjects: readonly Subject[],
  when: string,
  action: (subject: Subject, i: number) => Promise<unknown>,
): Promise<void> {
  const results = await Promise.allSettled(subjects.map(action));
  for (const [i, result] of results.entries()) {
    if (result.status === 'fulfilled') continue;
    const { role, log } = subjects[i]!;
    const error = result.reason as Error;
    error.message = `seed ${log.t.run.seed}, ${when}, log "${role.title}": ${error.message}`;
    log.t.note(`steps of ${log.name}: ${summarize(log.history)}`);
    throw error;
  }
}

async function writeBursts(role: Role, writer: BurstWriter, onProgress: () => void): Promise<void> {
  const { log, requests } = writer;
  if (role.beginsAtCrash) {
    onProgress();
    await requests.load.ending;
  }
  for (let i = 0; i < (role.burstsMax ?? BURSTS_MAX) && writer.canContinue && !requests.load.isOver; i++) {
    await role.burst(writer, i);
    await requests.finishBurst();
    onProgress();
    await log.t.pause(log.random.below(20));
  }
}

/** A promise, and the function that resolves it. */
function signal(): { promise: Promise<void>; resolve: () => void } {
  let resolve!: () => void;
  const promise = new Promise<void>((done) => (resolve = done));
  return { promise, resolve };
}

/** Writes until the server has been restarted. Returns the writers, which still have to resolve their outcomes. */
async function crashUnderLoad(
  subjects: readonly Subject[],
  round: Round,
  when: string,
): Promise<BurstWriter[]> {
  const { t, server } = subjects[0]!.log;
  const { fault } = round;
  const ending = signal();
  const isDiskBroken = fault === 'failsync' || fault === 'fill';
  const syncMs = fault === 'slowsync' ? SLOW_SYNC_MS : 0;
  const load: Load = { syncMs, isDisturbed: isDiskBroken, isOver: false, ending: ending.promise };
  const writers = await Promise.all(
    subjects.map(
      async ({ log, role }) => new BurstWriter(log, new Requests(t, await connect(t, role.title), load)),
    ),
  );
  if (fault !== null) await t.hook(fault, { ms: syncMs, on: 1 });
  const progress = subjects.map(signal);
  const writing = forEachLog(subjects, `during ${when}`, ({ role }, i) =>
    writeBursts(role, writers[i]!, progress[i]!.resolve).finally(progress[i]!.resolve),
  );
  const crash = async (): Promise<void> => {
    await Promise.race([Promise.all(progress.map(({ promise }) => promise)), t.pause(t.ms(FIRST_BURST_MS))]);
    await t.pause(t.random.between(200, 500));
    if (isDiskBroken) {
      // The fault was temporary, and the server must not build on what it failed to store.
      await t.repair();
      await t.pause(t.random.between(200, 400));
    }
    load.isDisturbed = true;
    ending.resolve();
    await server.restart(round.ending);
  };
  const crashing = crash().finally(() => {
    load.isOver = true;
    ending.resolve();
    for (const { requests } of writers) requests.close();
  });
  for (const result of await Promise.allSettled([crashing, writing])) {
    if (result.status === 'rejected') throw result.reason;
  }
  return writers;
}

async function run(t: Context, rounds: readonly Round[]): Promise<void> {
  if (t.target.endpoints.length > 1) t.skip('single-node', 'the case needs a single node');
  const server = new RestartedServer(t, await connect(t, 'first'), true);
  const subjects = ROLES.map((role) => ({ role, log: new TrackedLog(server, t.name(), t.random) }));
  for (const [n, round] of rounds.entries()) {
    const when = `round ${n + 1} (${[round.fault ?? [], round.ending].flat().join(', ')})`;
    await forEachLog(subjects, `before ${when}`, async ({ log, role }, i) => {
      log.random = t.random.fork(`log ${i} in round ${n}`);
      if (round.isIdle) return;
      if (!log.exists && (n === 0 || log.random.below(2) === 0)) await log.create();
      await role.prepare?.(log);
    });
    const writers = round.isIdle ? [] : await crashUnderLoad(subjects, round, when);
    if (round.isIdle) await server.restart(round.ending);
    await forEachLog(subjects, `after ${when}`, async ({ log }, i) => {
      log.history.push(round.ending.toUpperCase());
      if (log.exists) log.model.staleTerm = log.model.term;
      await writers[i]?.resolve();
      await checkLog(log);
    });
  }
}

function roundsOf(t: Context): Round[] {
  const hardest = hardestCrash(t);
  const faults = (['failsync', 'fill', 'slowsync'] as const).filter(
    (fault) => t.target.hooks.has(fault) && (fault !== 'fill' || t.target.hooks.has('free')),
  );
  const slow = faults.includes('slowsync') ? 'slowsync' : null;
  const rounds: Round[] = [{ fault: slow, ending: 'kill' }];
  // After a kill, the server finds unsynced writes in the page cache. It must sync them before it shows them.
  if (hardest === 'powerloss') rounds.push({ fault: null, ending: hardest, isIdle: true });
  if (slow === null) rounds.push({ fault: null, ending: hardest }, { fault: null, ending: hardest });
  for (const fault of faults) rounds.push({ fault, ending: hardest });
  const endings: Ending[] = [hardest, 'kill', t.target.hooks.has('stop') ? 'stop' : 'kill'];
  for (let i = 0; i < extraRounds(t); i++) {
    const ending = t.random.pick(endings);
    const fault = t.random.pick([null, ...faults]);
    // A clean stop on a slow disk could exceed the hook's time limit.
    rounds.push({ fault: ending === 'stop' && fault === 'slowsync' ? null : fault, ending });
  }
  return rounds;
}

export const pipelinedCases = [
  define(
    'recovery-pipelined',
    'Overlapping writes match a model after crashes, also across segment rolls and on a slow, failing or full disk.',
    'DUR-2 DUR-3 DUR-7 DUR-8 DUR-11 DUR-12 ERR-5 FENCE-8 IDEM-19 LOG-23 LOG-24 LOG-38',
    {
      exclusive: true,
      kills: [
        'srv:roll-without-sync',
        'srv:position-acked-before-sync',
        'srv:epoch-acked-before-sync',
        'srv:fence-acked-before-sync',
        'srv:failed-sync-ignored',
        'srv:uncommitted-served',
      ],
    },
    (t) => run(t, roundsOf(t)),
  ),
];
