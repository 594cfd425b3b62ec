// §9.6: what a server recovers after a restart, compared with a model.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { damageCases } from './damage.ts';
import { extraRounds, hardestCrash } from './rounds.ts';
import { type Round, Sequence, type Writes } from './sequence.ts';
import { CLEAN_STOP_SHAPES, CLOCK_SHAPES, SHAPES, TIMER_SHAPES } from './shapes.ts';
import { stateCases } from './state.ts';

const define = area('durability', 'durability', ['hook:start', 'hook:stop']);

const RULES =
  'DUR-1 DUR-8 DUR-9 DUR-12 FENCE-8 IDEM-19 LOG-4 LOG-23 LOG-24 LOG-27 LOG-38 BATCH-20 BATCH-25 READ-31';
/** Many servers check their retention every few seconds. A slower one passes without having been tested. */
const RETENTION_WAIT_MS = 5_500;
const CLOCK_AHEAD_MS = 20_000;

/** Crashes alternate with clean stops, because a checkpoint from a clean stop is stale after the next write. */
function roundsWithCrashes(t: Context): Round[] {
  const hardest = hardestCrash(t);
  const rounds: Round[] = [
    { writes: 'shape', ending: hardest },
    { writes: 'none', ending: 'kill' },
    { writes: 'appends', ending: 'stop', hasLoad: true },
    { writes: 'shape', ending: 'kill', hasLoad: true },
    { writes: 'random, then shape', ending: 'stop' },
    { writes: 'random', ending: hardest, hasLoad: true },
  ];
  for (let i = 0; i < extraRounds(t); i++) {
    const writes = t.random.pick<Writes>(['random', 'random', 'random, then shape', 'none']);
    rounds.push({ writes, ending: t.random.pick([hardest, 'kill', 'stop']), hasLoad: writes !== 'none' });
  }
  return rounds;
}

export const restartCases = [
  define(
    'recovery',
    'Logs of many shapes match a model after each restart in a sequence of crashes and clean stops.',
    `DUR-2 DUR-3 ${RULES}`,
    {
      needs: ['hook:kill'],
      exclusive: true,
      kills: [
        'srv:segments-in-text-order',
        'srv:snapshot-forgets-first-seq',
        'srv:replay-keeps-deleted-positions',
        'srv:trim-acked-before-sync',
      ],
    },
    async (t) => (await Sequence.begin(t, SHAPES, true)).run(roundsWithCrashes(t)),
  ),

  define(
    'recovery-clean',
    'Logs of every durability keep their records and state across clean restarts, also without writes in between.',
    `DUR-4 ${RULES}`,
    { exclusive: true, kills: ['srv:trimmed-records-return'] },
    async (t) => {
      const sequence = await Sequence.begin(t, CLEAN_STOP_SHAPES, false);
      await sequence.run([
        { writes: 'random, then shape', ending: 'stop', hasLoad: true },
        { writes: 'none', ending: 'stop' },
      ]);
    },
  ),

  define(
    'recovery-timers',
    'In recovered logs, retention removes nothing too early, removed records do not return, and interval logs sync.',
    'LOG-37 LOG-38 LOG-43 LOG-44 LOG-45 IDEM-19 DUR-5',
    {
      needs: ['hook:kill'],
      exclusive: true,
      kills: ['srv:recovered-records-are-old', 'srv:interval-never-syncs', 'srv:roll-without-sync'],
    },
    async (t) => {
      const sequence = await Sequence.begin(t, TIMER_SHAPES, false);
      await sequence.write('shape');
      await sequence.restart('stop');
      // Some servers apply retention only when they begin a segment.
      await sequence.write('shape');
      await t.pause(RETENTION_WAIT_MS);
      await sequence.check();
      await sequence.run([{ writes: 'none', ending: hardestCrash(t) }]);
    },
  ),

  define(
    'recovery-clock',
    'append_time does not decrease when the server restarts with an earlier clock, even in a fully trimmed log.',
    'BATCH-24',
    { needs: ['hook:kill', 'hook:clock'], exclusive: true, kills: ['srv:append-time-not-recovered'] },
    async (t) => {
      const sequence = await Sequence.begin(t, CLOCK_SHAPES, true);
      await t.hook('clock', { ms: CLOCK_AHEAD_MS });
      await sequence.write('shape');
      await t.repair();
      await sequence.run([{ writes: 'none', ending: 'kill' }]);
    },
  ),

  ...stateCases,
  ...damageCases,
];
