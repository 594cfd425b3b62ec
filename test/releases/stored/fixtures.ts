// Lists, writes and opens the fixtures.
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, type Server, temporaryFolder } from '../../support/sidecar.ts';
import { RELEASES } from '../builds.mjs';
import { type Build, buildAt, buildOf, current } from '../release.ts';
import { activeVersionAt } from '../versions.ts';
import { type Kind, pack, pathOf, unpack } from './archive.ts';
import type { Written } from './contents.ts';
import { type FixtureKind, KINDS, type Opened } from './kinds.ts';

export interface FixtureName {
  readonly release: (typeof RELEASES)[number];
  readonly kind: Kind;
  /** Replaces the kind's usual way to open it. */
  readonly open?: FixtureKind['open'];
}

/** Each release must have a fixture of every kind that it can write. */
export const FIXTURES: FixtureName[] = RELEASES.flatMap((release) =>
  (Object.keys(KINDS) as Kind[])
    .filter((kind) => KINDS[kind].isWrittenBy(release))
    .map((kind) => ({ release, kind })),
);

/** Writes the fixtures that do not exist yet. */
export async function writeMissing(): Promise<void> {
  for (const { release, kind } of FIXTURES) {
    const path = pathOf(release.version, kind);
    if (existsSync(path)) continue;
    const folder = temporaryFolder();
    pack(path, folder, await KINDS[kind].write(buildOf(release), folder));
    await endAll();
    console.log(`wrote ${path}`);
  }
}

/** Returns Node's flags for a process whose wall clock is ahead by this much. */
function clockFlags(aheadMs: number): string[] {
  const file = join(temporaryFolder(), 'clock.cjs');
  writeFileSync(file, `const { now } = Date;\nDate.now = () => now() + ${aheadMs};\n`);
  return ['--require', file];
}

/**
 * Extracts a fixture, and passes it to `use`. The wall clock of its servers continues from the time at which the
 * fixture was written, so that no retention, lease, schedule or idempotency window depends on today's date.
 */
export async function withFixture(
  { release, kind, open = KINDS[kind].open }: FixtureName,
  use: (opened: Opened & { written: Written | undefined }) => Promise<void>,
): Promise<void> {
  const fixture = unpack(pathOf(release.version, kind));
  const clockAheadMs = fixture.frozenMs - Date.now();
  const flags = clockFlags(clockAheadMs);
  const withClock = (build: Build): Build => buildAt(build.file, build, flags);
  const opened = await open(fixture, { restorer: withClock(current), clockAheadMs });
  try {
    await use({
      ...opened,
      written: fixture.contents,
      start: (build) => opened.start(withClock(build)),
      restart: (node, build) => opened.restart!(node, withClock(build)),
    });
  } finally {
    await endAll();
    opened.close?.();
  }
}

/** Adds a test that this build opens the fixture completely, and leaves directories that `sidelog verify` accepts. */
export function testOpening(test: Test, fixture: FixtureName): void {
  test(`${fixture.release.version}: the fixture "${fixture.kind}" opens complete`, () =>
    withFixture(fixture, async ({ start, check, dataDirs }) => {
      const servers = await start(current);
      for (const { address } of servers)
        assert.is(await activeVersionAt(address), RELEASES.at(-1)!.activeVersion);
      await check();
      await stopCleanly(servers);
      for (const dataDir of dataDirs) await current.command(['verify', '--data-dir', dataDir]);
    }));
}

export async function stopCleanly(servers: readonly Server[]): Promise<void> {
  await Promise.all(servers.map(async (server) => assert.is(await server.end(), 0, server.output.stderr)));
}
