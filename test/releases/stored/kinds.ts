// The kinds of fixtures: how a release writes each one, and how another build opens and checks it.
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import * as assert from 'uvu/assert';
import { BusyLogs, hasReplayed } from '../../crash/busy-logs.mjs';
import { cutPowerUnderLoad } from '../../crash/journaled.ts';
import { Pool } from '../../features/pool/processes.ts';
import { type ClusterNode, TestCluster } from '../../support/cluster.ts';
import { S3Mock } from '../../support/s3-mock.ts';
import { freeAddress, type Server, serve, temporaryFolder, until } from '../../support/sidecar.ts';
import { type Build, untilHealthy } from '../release.ts';
import { type Expected, type Fixture, type Kind, loadObjects, saveObjects } from './archive.ts';
import { Contents, SINCE } from './contents.ts';

const BUSY_LOG_COUNT = 15;
const BACKLOG = ['a', 'b', 'c'];

/** An extracted fixture. */
export interface Opened {
  /** Starts a build on the data, and resolves with its servers when they are ready. */
  start(build: Build): Promise<Server[]>;
  /** Checks that the running servers have all the data. */
  check(): Promise<void>;
  /** The directories that `sidelog verify` can check after a shutdown. */
  readonly dataDirs: string[];
  readonly cluster?: TestCluster;
  /** Starts a stopped node of the cluster with a build. */
  restart?(node: ClusterNode, build: Build): Promise<Server>;
  close?(): void;
}

interface Surroundings {
  /** The build that restores a backup. */
  readonly restorer: Build;
  /** How far the servers' clocks are ahead of this process's clock. */
  readonly clockAheadMs: number;
}

export interface FixtureKind {
  isWrittenBy(release: Pick<Build, 'activeVersion' | 'isSingleNode'>): boolean;
  /** Leaves the files in `folder`. */
  write(release: Build, folder: string): Promise<Expected>;
  open(fixture: Fixture, surroundings: Surroundings): Promise<Opened>;
}

async function writeDirectory(release: Build, dataDir: string, signal: NodeJS.Signals): Promise<Expected> {
  const listen = await freeAddress();
  const contents = await Contents.prepare([listen], release);
  const server = await serve({ program: release.program, dataDir, listen, args: contents.flags });
  const written = await contents.write(release);
  await server.end(signal);
  return { contents: written };
}

async function openDirectory({ folder, contents: written }: Fixture, isRestored = false): Promise<Opened> {
  const [listen, dataDir] = [await freeAddress(), join(folder, 'data')];
  const contents = await Contents.prepare([listen], written!);
  return {
    start: async ({ program }) => [await serve({ program, dataDir, listen, args: contents.flags })],
    check: () => contents.check(written!, { isRestored, hasTrash: !isRestored }),
    dataDirs: [dataDir],
  };
}

function directory(signal: NodeJS.Signals): FixtureKind {
  return {
    isWrittenBy: () => true,
    write: (release, folder) => writeDirectory(release, join(folder, 'data'), signal),
    open: (fixture) => openDirectory(fixture),
  };
}

/** Only the write journal has the last acknowledged records. */
const powerCut: FixtureKind = {
  isWrittenBy: ({ activeVersion }) => activeVersion >= SINCE.writeJournal,
  async write({ program }, folder) {
    const busy = new BusyLogs(BUSY_LOG_COUNT);
    const server = await serve({ program, dataDir: join(folder, 'data') });
    await busy.create(server.port);
    await cutPowerUnderLoad(server, busy);
    return {
      acknowledged: busy.logs.map(({ known }) => [...known]),
      unanswered: busy.logs.map(({ unanswered }) => [...unanswered]),
    };
  },
  async open({ folder, acknowledged, unanswered }) {
    const dataDir = join(folder, 'data');
    const busy = new BusyLogs(acknowledged!.length);
    for (const [index, log] of busy.logs.entries()) {
      log.known = new Map(acknowledged![index]);
      log.unanswered = new Set(unanswered![index]);
    }
    const servers: Server[] = [];
    return {
      async start({ program }) {
        servers.push(await serve({ program, dataDir }));
        return servers.slice(-1);
      },
      async check() {
        await until(() => hasReplayed(servers[0]!.output.stderr));
        assert.is(await busy.countLost(servers.at(-1)!.port), 0);
      },
      dataDirs: [dataDir],
    };
  },
};

const backup: FixtureKind = {
  isWrittenBy: ({ isSingleNode }) => !isSingleNode,
  async write(release, folder) {
    const dataDir = join(temporaryFolder(), 'data');
    const expected = await writeDirectory(release, dataDir, 'SIGTERM');
    await release.command(['backup', join(folder, 'backup'), '--data-dir', dataDir]);
    return expected;
  },
  async open(fixture, { restorer }) {
    await restorer.command([
      'restore',
      join(fixture.folder, 'backup'),
      '--data-dir',
      join(fixture.folder, 'data'),
    ]);
    return openDirectory(fixture, true);
  },
};

async function storeOf({ folder }: Fixture, clockAheadMs: number): Promise<S3Mock> {
  const store = await S3Mock.start();
  store.clockAheadMs = clockAheadMs;
  loadObjects(store, folder);
  return store;
}

/** Each server starts on an empty directory, so it has only what the bucket has. */
function serveBucket(
  { program }: Build,
  store: S3Mock,
  listen: string,
  { flags }: Contents,
): Promise<Server> {
  const args = ['--bucket', store.url('shop'), '--bucket-interval', '1ms', ...flags];
  return serve({ program, listen, args, env: store.env });
}

/** The bucket's owner was killed. */
const bucket: FixtureKind = {
  isWrittenBy: ({ activeVersion }) => activeVersion >= SINCE.buckets,
  async write(release, folder) {
    const [store, listen] = [await S3Mock.start(), await freeAddress()];
    const contents = await Contents.prepare([listen], release);
    const server = await serveBucket(release, store, listen, contents);
    const written = await contents.write(release);
    await server.end('SIGKILL');
    saveObjects(store, folder);
    store.close();
    return { contents: written };
  },
  async open(fixture, { clockAheadMs }) {
    const [store, listen] = [await storeOf(fixture, clockAheadMs), await freeAddress()];
    const contents = await Contents.prepare([listen], fixture.contents!);
    return {
      start: async (build) => [await serveBucket(build, store, listen, contents)],
      check: () => contents.check(fixture.contents!, { hasTrash: false }),
      dataDirs: [],
      close: () => store.close(),
    };
  },
};

function servePool({ program }: Build, { url, forward, env }: Pool): Promise<Server> {
  return serve({
    program,
    env,
    args: ['--bucket-pool', url, ...forward, '--shutdown-grace', '20s', '--drain', '0'],
  });
}

/** An instance has stopped while its endpoint was down. The endpoint stays down until the check. */
const pool: FixtureKind = {
  isWrittenBy: ({ activeVersion }) => activeVersion >= SINCE.buckets,
  async write(release, folder) {
    const store = await S3Mock.start();
    const instances = await Pool.on(store);
    instances.statusFor = () => 503;
    const server = await servePool(release, instances);
    for (const body of BACKLOG) assert.ok(await instances.post(server, body));
    assert.is(await server.end(), 0, server.output.stderr);
    saveObjects(store, folder);
    instances.close();
    store.close();
    return { backlog: BACKLOG };
  },
  async open(fixture, { clockAheadMs }) {
    const store = await storeOf(fixture, clockAheadMs);
    const instances = await Pool.on(store);
    instances.statusFor = () => 503;
    for (const body of fixture.backlog!) instances.acked.add(body);
    return {
      async start(build) {
        const attemptCount = instances.endpoint.requests.length;
        const server = await servePool(build, instances);
        // An attempt to deliver shows that the instance has adopted the backlog.
        await until(() => instances.endpoint.requests.length > attemptCount);
        return [server];
      },
      async check() {
        instances.statusFor = () => 200;
        await instances.delivered();
        assert.equal([...instances.accepted.keys()], fixture.backlog);
      },
      dataDirs: [],
      close() {
        instances.close();
        store.close();
      },
    };
  },
};

/** Three nodes that were stopped together. They get new addresses when they are opened. */
const cluster: FixtureKind = {
  isWrittenBy: ({ isSingleNode }) => !isSingleNode,
  async write(release, folder) {
    const nodes = await TestCluster.prepare(3, { program: release.program });
    const contents = await Contents.prepare(nodes.addresses, release);
    await nodes.startAll(contents.flags);
    await untilHealthy(nodes);
    const written = await contents.write(release);
    await untilHealthy(nodes);
    await nodes.stopAll();
    for (const { name, dataDir } of nodes.nodes) cpSync(dataDir, join(folder, name), { recursive: true });
    return { contents: written };
  },
  async open({ folder, contents: written }) {
    const nodes = await TestCluster.prepare(3);
    const contents = await Contents.prepare(nodes.addresses, written!);
    for (const node of nodes.nodes) node.dataDir = join(folder, node.name);
    const restart = (node: ClusterNode, { program }: Build): Promise<Server> => {
      node.options = { program };
      return node.start(contents.flags);
    };
    return {
      async start(build) {
        const servers = await Promise.all(nodes.nodes.map((node) => restart(node, build)));
        await untilHealthy(nodes);
        return servers;
      },
      restart,
      cluster: nodes,
      check: () => contents.check(written!),
      dataDirs: nodes.nodes.map(({ dataDir }) => dataDir),
    };
  },
};

/** Opens a stopped directory through a backup that the restoring build makes. */
export async function backUpAndRestore(fixture: Fixture, surroundings: Surroundings): Promise<Opened> {
  const dataDir = join(fixture.folder, 'data');
  await surroundings.restorer.command(['backup', join(fixture.folder, 'backup'), '--data-dir', dataDir]);
  rmSync(dataDir, { recursive: true });
  return backup.open(fixture, surroundings);
}

/** Opens a bucket through `sidelog restore`. */
export async function restoreFromBucket(
  fixture: Fixture,
  { restorer, clockAheadMs }: Surroundings,
): Promise<Opened> {
  const store = await storeOf(fixture, clockAheadMs);
  const args = ['restore', store.url('shop'), '--data-dir', join(fixture.folder, 'data')];
  await restorer.command(args, { env: store.env }).finally(() => store.close());
  return openDirectory(fixture, true);
}

export const KINDS: Record<Kind, FixtureKind> = {
  stopped: directory('SIGTERM'),
  killed: directory('SIGKILL'),
  'power-cut': powerCut,
  backup,
  bucket,
  pool,
  cluster,
};
