// The process's monotonic clock, for the parts that are wired to real time.

export function monotonicMs(): number {
  return performance.now();
}
