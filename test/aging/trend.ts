// Decides whether a series of measurements has leveled off.

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1]!;
}

/** Returns the typical values of the middle third and the last third. The first third is the warm-up. */
export function levelsOf(series: readonly number[]): [middle: number, last: number] {
  const third = Math.max(1, Math.floor(series.length / 3));
  return [median(series.slice(-2 * third, -third)), median(series.slice(-third))];
}

/** Whether a size never shrinks, and still grows at the end. The size of a cache fluctuates with the load instead. */
export function growsSteadily(sizes: readonly number[]): boolean {
  // The probe reports 0 until it tracks a collection.
  const steps = sizes.slice(1).map((size, at) => (sizes[at] === 0 ? 0 : size - sizes[at]!));
  const lateSteps = steps.slice(steps.length >> 1);
  return (
    steps.every((step) => step >= 0) &&
    lateSteps.filter((step) => step > 0).length >= Math.max(4, lateSteps.length / 2)
  );
}
