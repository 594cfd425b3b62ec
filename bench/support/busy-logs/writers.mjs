// The load of bench/busy-logs.mjs: writers that each have one append in flight.

/** JetStream does not respond to an append that it drops during an election. */
const DRAIN_MS = 5000;
const RETRY_MS = 20;

/**
 * Runs `writerCount` writers for `ms`, spread evenly over the `targets`, each of which is `{ log, client }`. A target's
 * `term` is the last one that its log has reported. Resolves with the rate of appends, their `count`, the longest wait,
 * the number of new terms, and the `errors`.
 */
export async function runWriters(targets, writerCount, ms) {
  const result = { count: 0, longestMs: 0, newTerms: 0, errors: [] };
  const beganMs = performance.now();
  let lastMs = beganMs;
  let activeCount = writerCount;
  const write = (target, finish) => {
    let sentMs = performance.now();
    const send = () => target.client.append(target.log, onResponse);
    const onResponse = (error, term = 0) => {
      lastMs = performance.now();
      if (error === null) result.count++;
      else result.errors.push(error);
      if (term > target.term && target.term > 0) result.newTerms += term - target.term;
      target.term = Math.max(target.term, term);
      result.longestMs = Math.max(result.longestMs, lastMs - sentMs);
      sentMs = lastMs;
      if (lastMs - beganMs >= ms) finish();
      else if (error === null) send();
      else setTimeout(send, RETRY_MS);
    };
    send();
  };
  await new Promise((resolve) => {
    const timer = setTimeout(resolve, ms + DRAIN_MS);
    const finish = () => {
      if (--activeCount > 0) return;
      clearTimeout(timer);
      resolve();
    };
    for (let writer = 0; writer < writerCount; writer++) write(targets[writer % targets.length], finish);
  });
  const errors = [...result.errors, ...Array(activeCount).fill('no response')];
  return { ...result, errors, rate: (result.count * 1000) / Math.max(ms, lastMs - beganMs) };
}
