// The last part of a sequential run. One tenant's jobs crash their workers, and another's fail immediately, so
// neither has running jobs. The jobs of a third tenant must still get their turns.
import { Settle } from '../../../src/wire/groups/groups.ts';
import { demand } from '../core/failure.ts';
import type { Stage } from '../delivery/stage.ts';
import type { Driver } from './driver.ts';
import type { GroupModel, Job } from './model.ts';

const JOBS_PER_TENANT = 6;
const ROUNDS = 3;
/** Each of the two other tenants may take one turn before the healthy one. */
const TURNS_MAX = 2;

/** The group must have no unfinished job. */
export async function runNeighbors(stage: Stage, model: GroupModel, driver: Driver): Promise<void> {
  const work = async (): Promise<Job> => {
    driver.claimed(await driver.requestJobs(1, 0));
    const job = model.inState('running')[0]!;
    if (job.key === 'crashing') await driver.expire(job);
    else if (job.key === 'failing') await driver.settle(job, Settle.AGAIN, 0);
    else await driver.complete([job]);
    return job;
  };
  // In an SQS queue, every tenth delivery goes to a message that was received repeatedly, whatever its key.
  const turnsMax = TURNS_MAX + (model.isQueue ? 1 : 0);
  await driver.alter({ fair: true });
  await driver.append(['crashing', 'failing'].flatMap((key) => Array(JOBS_PER_TENANT).fill(key)));
  for (let round = 0; round < ROUNDS; round++) {
    for (let left = stage.prng.between(2, 5); left > 0; left--) await work();
    await driver.append(['healthy']);
    // The leader needs time to read ahead.
    await stage.sleep(1_000);
    for (let turns = 1; (await work()).key !== 'healthy'; turns++) {
      demand(turns <= turnsMax, 'neighbors', () => `${turns} failing attempts went before a healthy job`);
    }
  }
}
