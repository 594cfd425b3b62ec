// The figures of one group or forward during the last minute, for its charts.
import { type Series, SPAN_SECONDS } from '../chart.ts';

/** A rate over a shorter step is mostly noise. */
const STEP_SECONDS_MIN = 0.5;

export class Samples<Figures> {
  /** Oldest first. Null: they were not known. */
  #samples: { seconds: number; figures: Figures | null }[] = [];

  add(figures: Figures | null): void {
    const seconds = performance.now() / 1000;
    const before = this.#samples.at(-2);
    const isTooClose = before !== undefined && seconds - this.#samples.at(-1)!.seconds < STEP_SECONDS_MIN;
    const kept = isTooClose ? this.#samples.slice(0, -1) : this.#samples;
    this.#samples = [...kept.filter((one) => one.seconds >= seconds - SPAN_SECONDS), { seconds, figures }];
  }

  levels(of: (figures: Figures) => number): Series {
    const now = this.#samples.at(-1)?.seconds ?? 0;
    return this.#samples.map(({ seconds, figures }) => [now - seconds, figures ? of(figures) : Number.NaN]);
  }

  /** By how much a total rises in a second. A total that falls has begun anew, which leaves a gap. */
  rates(of: (figures: Figures) => number): Series {
    const totals = this.levels(of);
    return totals.slice(1).map(([age, total], i) => {
      const [ageBefore, before] = totals[i]!;
      return [age, total >= before ? (total - before) / (ageBefore - age) : Number.NaN];
    });
  }
}
