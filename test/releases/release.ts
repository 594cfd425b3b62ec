// A build of sidelog as its users hold it: a program, and a library.
import { createRequire } from 'node:module';
import { join } from 'node:path';
import * as assert from 'uvu/assert';
import { ACTIVE_VERSION_MAX, MODULES_VERSION } from '../../src/node/active-version.ts';
import { BUILT, run, skipUnless, until } from '../support/sidecar.ts';
import { buildRelease, hasHistory, NO_HISTORY, RELEASES } from './builds.mjs';

function buildAt(file, { isSingleNode, activeVersion }) {
  const program = [process.execPath, file];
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

/** Adds one test for each release that `wanted` picks. `body` gets the release's build. */
export function testEachRelease(test, name, body, wanted = () => true) {
  for (const release of RELEASES.filter(wanted)) {
    test(`${release.version}: ${name}`, async () => {
      if (!skipUnless(hasHistory(), NO_HISTORY)) return;
      await body(buildAt(join(buildRelease(release.commit), 'dist/sidelog.cjs'), release));
    });
  }
}

export const hasClusters = ({ isSingleNode }) => !isSingleNode;

/** Origin cursors, groups and forwards. */
export const hasModules = ({ activeVersion }) => activeVersion >= MODULES_VERSION;

export async function withClient({ library }, address, use) {
  const client = await library.connect({ address });
  try {
    return await use(client);
  } finally {
    await client.close();
  }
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

export async function readAll(client, log) {
  const records = [];
  for (let from = 'earliest'; ; ) {
    const page = await client.fetch(log, { from, linearizable: true });
    records.push(...page.records);
    if (page.nextOffset >= page.committedEnd) return records;
    from = { offset: page.nextOffset };
  }
}
