// Runs jobs side by side. Many tests mostly wait for a server, a timer or a disk, so further ones are begun
// while the processors have time to spare.
import { availableParallelism, cpus } from 'node:os';

const JOBS_MIN = Math.min(4, availableParallelism() + 1);
/** Tests that wait can all wake at once, and must still meet their time limits then. */
const JOBS_MAX = 2 * JOBS_MIN;
const SAMPLE_MS = 500;
const SPARE_SHARE_MIN = 0.25;

/** Work at a lowered priority yields to tests, so its time is to spare too. */
function processorTimes() {
  let spare = 0;
  let all = 0;
  for (const { times } of cpus()) {
    spare += times.idle + times.nice;
    all += times.idle + times.nice + times.user + times.sys + times.irq;
  }
  return { spare, all };
}

/** Calls `run`, which must not reject, for each item in order, and resolves when all have ended. */
export function runAll(items, run) {
  const queue = [...items];
  let running = 0;
  let before = processorTimes();
  return new Promise((resolve) => {
    const sampler = setInterval(() => {
      const now = processorTimes();
      const spareShare = (now.spare - before.spare) / (now.all - before.all);
      before = now;
      if (spareShare >= SPARE_SHARE_MIN) fillTo(Math.min(JOBS_MAX, running + 1));
    }, SAMPLE_MS);

    function fillTo(count) {
      while (running < count && queue.length > 0) {
        running++;
        run(queue.shift()).then(() => {
          running--;
          fillTo(JOBS_MIN);
        });
      }
      if (running > 0) return;
      clearInterval(sampler);
      resolve();
    }

    fillTo(JOBS_MIN);
  });
}
