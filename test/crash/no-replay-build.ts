// A build that skips the replay of the write journal, to prove that the power-cut test depends on the replay.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Patch, plant } from '../planted/plant.ts';
import { BUILT, temporaryFolder } from '../support/sidecar.ts';

const SOURCE = 'src/segment/write-journal/replay.ts';

/** The replay writes no copies, but still releases the marks and removes the journal. */
export const NO_REPLAY_PATCHES: readonly Patch[] = [
  { file: SOURCE, find: '[...contents.copiesOf(member)]', replace: '[]' },
];

/** Patches a copy of the built file, which keeps the source's text. Returns the command that runs the copy. */
export function noReplayBuild(): string[] {
  const path = join(temporaryFolder(), 'no-replay.cjs');
  const text = plant(NO_REPLAY_PATCHES, SOURCE, readFileSync(BUILT, 'utf8'), (problem) => {
    throw new Error(problem);
  });
  writeFileSync(path, text);
  return [process.execPath, path];
}
