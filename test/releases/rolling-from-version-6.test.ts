// A cluster runs the latest release, but nobody has finalized it since active version 6. It changes to this build node
// by node, which raises it to version 9, and then back, while the release's client writes.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../src/kafka-wire/errors.ts';
import { KafkaClient } from '../kafka/support/client.ts';
import { commit, committed, joinGroup } from '../kafka/support/groups.ts';
import { type TestCluster, transferLeader } from '../support/cluster.ts';
import { until } from '../support/sidecar.ts';
import { RELEASES } from './builds.mjs';
import { type Build, current, testEachRelease, untilHealthy, withClient } from './release.ts';
import { checkRecords, leadInTurn, WAIT_MS, withWriter } from './rolling.ts';
import { withFixture } from './stored/fixtures.ts';
import { activeVersionAt } from './versions.ts';

const test = suite('releases/rolling-from-version-6');

const FIXTURE = {
  release: RELEASES.find(({ activeVersion }) => activeVersion === 6)!,
  kind: 'cluster',
} as const;
const [TOPIC, GROUP] = ['clicks', 'live'];
const REJOIN_CODES: number[] = [KafkaCode.ILLEGAL_GENERATION, KafkaCode.UNKNOWN_MEMBER_ID];

async function untilVersion({ addresses }: TestCluster, version: number): Promise<void> {
  for (const address of addresses)
    await until(async () => (await activeVersionAt(address)) === version, WAIT_MS);
}

async function offsetAt(address: string): Promise<number> {
  const client = await KafkaClient.connect(address);
  const fetchOffset = async () => {
    const response = await committed(client, GROUP, TOPIC);
    return response.error === 0 && response;
  };
  return (await until(fetchOffset, WAIT_MS).finally(() => client.close())).offset;
}

/** Commits the offset 1 under a lease. Returns a function that checks the member once this build leads its topic. */
async function startLeasedMember(address: string): Promise<() => Promise<void>> {
  const client = await KafkaClient.connect(address);
  const member = await joinGroup(client, GROUP, [TOPIC]);
  assert.is(await commit(client, member, TOPIC, 1), 0);
  return async () => {
    const code = await commit(client, member, TOPIC, 2).finally(() => client.close());
    assert.ok(REJOIN_CODES.includes(code), `the member must be told to rejoin, but got error ${code}`);
  };
}

function upgradeAndRollBack(release: Build): Promise<void> {
  return withFixture(FIXTURE, async ({ start, check, cluster, restart }) => {
    const { nodes, addresses } = cluster!;
    await start(release);
    await untilVersion(cluster!, 6);
    const checkLeasedMember = await startLeasedMember(addresses[2]!);

    const acked = await withWriter(release, addresses, async (client, writer) => {
      for (const build of [current, release]) {
        for (const node of nodes) {
          assert.is(await node.end(), 0);
          await writer.advances();
          await restart!(node, build);
          await untilVersion(cluster!, release.activeVersion);
          await untilHealthy(cluster!);
          if (build === current && node === nodes[0]) {
            await transferLeader(client, TOPIC, node.name);
            await checkLeasedMember();
          }
          await leadInTurn(cluster!, client, ['rolling'], () => writer.advances());
          assert.is(await offsetAt(node.address), 1);
          await untilHealthy(cluster!);
        }
      }
    });

    for (const address of addresses)
      await withClient(release, address, (client) => checkRecords(client, acked));
    await check();
  });
}

testEachRelease(
  test,
  'a cluster at version 6 is upgraded and rolled back without a lost record',
  upgradeAndRollBack,
);

test.run();
