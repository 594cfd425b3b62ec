// Backups of a running node, one after the other, while records die. One thing must never happen:
//
//   backup  a log's copy has let a record go as a dead letter, and the copy of the dead-letter log lacks it
//
// Only a single node promises that: in a cluster the two replicas on one node lag apart.
import type { CopiedLogs } from '../../../src/node/backup/copy-logs.ts';
import { LOGS, LogFiles } from '../../../src/node/logs/files.ts';
import { stateAt } from '../../../src/node/offline.ts';
import type { ReplicaState } from '../../../src/replica/state.ts';
import { copyLogs } from '../../support/copy-logs.ts';
import { Prng } from '../../support/prng.ts';
import { SimDisk } from '../../support/sim-disk.ts';
import { demand } from '../core/failure.ts';
import type { Installation, Stage } from './stage.ts';

const BACKUPS_MAX = 3;

/** By dead-letter log, the letters that a state of the source counts as written. */
type LettersOf = (state: ReplicaState) => [deadLetterLog: string, letters: number][];

export async function backUpSometimes(stage: Stage, site: Installation, log: string, lettersOf: LettersOf) {
  if (site.nodes.length > 1) return;
  const prng = new Prng(stage.options.seed ^ 0xbac);
  const sleep = (ms: number) => stage.sleep(ms);
  const yieldTurn = () => sleep(0);
  for (let i = 0; i < BACKUPS_MAX; i++) {
    await sleep(prng.next((stage.options.seconds * 1000) / BACKUPS_MAX));
    // Another process on the same files. It is slow, as if the logs were large.
    const source = new SimDisk({ schedule: (end) => stage.scheduler.after(prng.next(60_000), end) });
    source.media = site.nodes[0]!.disk.media;
    const target = new SimDisk();
    await target.makeDirectory(LOGS);
    const copied = await copyLogs({ source, target, yieldTurn, sleep });
    stage.say(`a backup has ${JSON.stringify(copied)}`);
    const copy = copied.logs.find((one) => one.log === log);
    if (copy === undefined || copied.faults.length > 0) continue;
    const folder = await new LogFiles(target).generationFolder(`${LOGS}/${copy.logUid}`);
    const { state } = await stateAt(target, folder, Buffer.from(copy.logUid, 'hex'), log, yieldTurn);
    for (const [deadLetterLog, letters] of lettersOf(state)) check(copied, deadLetterLog, letters);
  }
}

function check({ logs }: CopiedLogs, deadLetterLog: string, letters: number): void {
  const kept = logs.find(({ log }) => log === deadLetterLog)?.nextOffset ?? 0;
  demand(
    kept >= letters,
    'backup',
    () => `a backup has ${kept} of the ${letters} letters in ${deadLetterLog}`,
  );
}
