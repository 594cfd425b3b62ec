// The seeds of a test that repeats the same ones in every run.

/** Returns the seeds from 1 on. SEED replays one seed, and with SEEDS it is the first of that many. */
export function seeds(defaultCount: number): number[] {
  const { SEED, SEEDS = SEED === undefined ? defaultCount : 1 } = process.env;
  return Array.from({ length: Number(SEEDS) }, (_, i) => Number(SEED ?? 1) + i);
}
