// The seeded cases, which combine the events that the other cases test one at a time.
import type { Profile } from '../../wire/layouts.ts';
import type { ClientCase } from '../case.ts';
import { clientArea } from '../case.ts';
import { runAppends } from './appends.ts';
import { runPositions } from './positions.ts';
import { runProducers } from './producers.ts';
import { runReads } from './reads.ts';
import { SeededRun } from './run.ts';
import { runWorkers } from './workers.ts';

type Scenario = (run: SeededRun) => Promise<void>;

function seeded(slug: string, profile: Profile, reqs: string, title: string, scenario: Scenario): ClientCase {
  const define = clientArea('seeded', profile);
  const it = define(slug, `${reqs} CLIENT-45 CLIENT-62 CLIENT-63`, title, async (t) => {
    const run = new SeededRun(t, slug);
    await scenario(run);
    if (run.faults.warning !== null) throw run.faults.warning;
  });
  return { ...it, isSeeded: true };
}

export const seededCases = [
  seeded(
    'appends',
    'core',
    'CLIENT-1 CLIENT-2 CLIENT-64 CLIENT-65',
    'Under random faults, each append of several processes is stored once.',
    runAppends,
  ),
  seeded(
    'reads',
    'core',
    'CLIENT-27 CLIENT-33 CLIENT-36 CLIENT-72 BATCH-28 LOG-11',
    'Under random faults, concurrent reads deliver each record once or report the gap.',
    runReads,
  ),
  seeded(
    'producers',
    'idempotence',
    'CLIENT-1 CLIENT-2 CLIENT-50 CLIENT-51',
    "Under random faults, a producer's records are stored once and in order.",
    runProducers,
  ),
  seeded(
    'positions',
    'conditional',
    'CLIENT-1 CLIENT-27 CLIENT-38 CLIENT-39 CLIENT-40 CLIENT-60',
    'Under random faults, readers that share a position process every record.',
    runPositions,
  ),
  seeded(
    'workers',
    'groups',
    'CLIENT-6 CLIENT-7 CLIENT-8 CLIENT-9 CLIENT-10 CLIENT-48 CLIENT-55 CLIENT-56 GROUP-26',
    'Under random faults, workers run and settle every job.',
    runWorkers,
  ),
];
