// A build that skips the replay of the write journal, to prove that the power-cut test depends on the replay.
import { join } from 'node:path';
import { build } from 'esbuild';
import { temporaryFolder } from '../support/sidecar.ts';
import { type Patch, planting } from '../planted/plant.ts';

/** The replay writes no copies, but still releases the marks and removes the journal. */
export const NO_REPLAY_PATCHES: readonly Patch[] = [
  {
    file: 'src/segment/write-journal/replay.ts',
    find: '[...contents.copiesOf(member)]',
    replace: '[]',
  },
];

/** Resolves with the command that runs the build. */
export async function noReplayBuild(): Promise<string[]> {
  const outfile = join(temporaryFolder(), 'no-replay.cjs');
  await build({
    entryPoints: ['src/main.ts'],
    outfile,
    bundle: true,
    platform: 'node',
    plugins: [planting(NO_REPLAY_PATCHES)],
    define: { __SIDELOG_VERSION__: '"no-replay"' },
    logLevel: 'error',
  });
  return [process.execPath, outfile];
}
