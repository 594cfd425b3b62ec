// Chooses the faults of one round for all disks at once, and knows whether the nodes must recover from them alone.
import type { Prng } from '../../support/prng.ts';
import type { Fault, Kind } from './faults.ts';
import type { Entry } from './layout.ts';
import type { Forecast, Survey } from './survey.ts';
import { drawFault, type Target } from './targets.ts';

export interface Wish {
  readonly kinds: readonly Kind[];
  readonly targets: readonly Target[];
  /** The logs that are damaged. */
  readonly uids: readonly string[];
  /** How many faults are drawn. Those that go too far are dropped. */
  readonly attempts: number;
  /** Whether every log must keep a good copy of each entry, and a majority of known ends. */
  readonly staysRepairable: boolean;
}

export class Plan {
  /** The new faults of each disk. */
  readonly added = new Map<Survey, Fault[]>();
  readonly #surveys: readonly Survey[];
  readonly #earlier: (survey: Survey) => readonly Fault[];

  /** `earlier` returns the faults that a disk still has from previous rounds. */
  constructor(surveys: readonly Survey[], earlier: (survey: Survey) => readonly Fault[]) {
    this.#surveys = surveys;
    this.#earlier = earlier;
    for (const survey of surveys) this.added.set(survey, []);
  }

  draw(prng: Prng, { kinds, targets, uids, attempts, staysRepairable }: Wish): void {
    for (let i = 0; i < attempts && targets.length > 0; i++) {
      const survey = prng.pick(this.#surveys);
      const fault = drawFault(prng, survey, prng.pick(uids), prng.pick(targets), prng.pick(kinds));
      const faults = this.added.get(survey)!;
      if (fault === null || faults.some((other) => conflict(fault, other))) continue;
      faults.push(fault);
      const isAllowed = [...survey.layouts.keys()].every((uid) => {
        const forecasts = this.forecasts(uid);
        return (
          !forecasts.some(({ isExcluded }) => isExcluded) && (!staysRepairable || isRepairable(forecasts))
        );
      });
      if (!isAllowed) faults.pop();
    }
  }

  /** One for each replica. */
  forecasts(uid: string): Forecast[] {
    return this.#surveys.map((survey) =>
      survey.forecast(uid, [...this.#earlier(survey), ...this.added.get(survey)!]),
    );
  }

  toString(): string {
    const lines = [...this.added].map(
      ([{ node, isRunning }, faults]) =>
        `${node.name}, ${isRunning ? 'running' : 'down'}: ${faults.join(', ')}`,
    );
    return lines.join('\n  ');
  }
}

/** Whether a majority knows its ends, and some replica has a good copy of each entry that may be committed. */
export function isRepairable(forecasts: readonly Forecast[]): boolean {
  const known = forecasts.filter(({ knowsEnd }) => knowsEnd);
  const isMajority = (some: readonly Forecast[]): boolean => 2 * some.length > forecasts.length;
  const isSafe = (entry: Entry): boolean =>
    forecasts.some((other) => hasGoodCopy(other, entry)) ||
    isMajority(known.filter((other) => lacks(other, entry)));
  return isMajority(known) && known.every(({ damaged }) => [...damaged].every(isSafe));
}

function copyOf({ entries }: Forecast, { index, term }: Entry): Entry | undefined {
  return entries.find((entry) => entry.index === index && entry.term === term);
}

function hasGoodCopy(forecast: Forecast, entry: Entry): boolean {
  const copy = copyOf(forecast, entry);
  if (copy === undefined || !forecast.opens || forecast.damaged.has(copy)) return false;
  if (forecast.knowsEnd) return true;
  // Without a known end, a replica finds neither its journal's copies nor the entries after a gap.
  const isAfterGap = [...forecast.damaged].some(
    ({ path, index }) => path === copy.path && index < copy.index,
  );
  return copy.frame === undefined && !isAfterGap;
}

/** A replica that has trimmed an entry does not count. */
function lacks(forecast: Forecast, entry: Entry): boolean {
  return copyOf(forecast, entry) === undefined && entry.index >= (forecast.entries[0]?.index ?? Infinity);
}

/** A second flip would undo the first, and an absent file cannot be damaged. */
function conflict(a: Fault, b: Fault): boolean {
  return a.touches(b.path, b.start, b.end) || b.touches(a.path, a.start, a.end);
}
