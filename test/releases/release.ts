// A build of sidelog as its users hold it: a program, and a library.
import { createRequire } from 'node:module';
import { join } from 'node:path';
import * as assert from 'uvu/assert';
import { ACTIVE_VERSION_MAX } from '../../src/node/active-version.ts';
import * as clients from '../support/clients.ts';
import { BUILT, run, skipUnless, until } from '../support/sidecar.ts';
import { buildRelease, hasHistory, NO_HISTORY, SUPPORTED_RELEASES } from './builds.mjs';

export type Build = ReturnType<typeof buildAt>;

/** `nodeFlags` are passed to Node. */
export function buildAt(file, { isSingleNode, activeVersion }, nodeFlags: string[] = []) {
  const program = [process.execPath, ...nodeFlags, file];
  return {
    file,
    isSingleNode,
    activeVersion,
    program,
    library: createRequire(import.meta.url)(file),
    /** Runs a command that must succeed; returns its output. */
    async command(args, options = {}) {
      const { code, stdout, stderr } = await run(args, { ...options, program });
      assert.is(code, 0, `sidelog ${args.join(' ')} ended with ${code}: ${stderr}${stdout}`);
      return stdout;
    },
  };
}

export const current = buildAt(BUILT, { isSingleNode: false, activeVersion: ACTIVE_VERSION_MAX });

/** Builds the release from the git history, unless it is cached. */
export function buildOf(release): Build {
  return buildAt(join(buildRelease(release.commit), 'dist/sidelog.cjs'), release);
}

/** Adds one test for each supported release that `wanted` picks. `body` gets the release's build. */
export function testEachRelease(test, name, body, wanted = () => true) {
  const releases = SUPPORTED_RELEASES.filter(wanted);
  assert.ok(releases.length > 0, `the test "${name}" applies to no supported release`);
  for (const release of releases) {
    test(`${release.version}: ${name}`, async () => {
      if (!skipUnless(hasHistory(), NO_HISTORY)) return;
      await body(buildOf(release));
    });
  }
}

export const isLatest = (release) => release === SUPPORTED_RELEASES.at(-1);

/** Uses the client library of a build. */
export function withClient({ library }, address, use) {
  return clients.withClient({ address }, use, library.connect);
}

/** What an operator waits for before the next restart: every node finds every log with all its replicas. */
export async function untilHealthy({ nodes }) {
  const isWhole = ({ problem, copies, copiesWished, replicas }) =>
    problem === '' && copies >= copiesWished && replicas.every(({ isAlive }) => isAlive);
  for (const { address } of nodes) {
    let text = '';
    const isHealthy = async () => {
      const response = await fetch(`http://${address}/cluster`);
      text = await response.text();
      const logs = response.ok ? JSON.parse(text).logs : [];
      return logs.some(({ name, copies }) => name === 'default' && copies === 3) && logs.every(isWhole);
    };
    await until(isHealthy, 60_000).catch(() => assert.unreachable(`${address} is not healthy: ${text}`));
  }
}
