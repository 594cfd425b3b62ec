// A mirror without options, which is promoted after the remedy. It must still get its source's positions, groups and crons.
import type { MirrorSettings } from '../../../../src/features/mirrors/task.ts';
import { DESCRIBED_READERS } from '../../../../src/replica/modules/described-readers.ts';
import { MIRROR_POSITIONS } from '../../../../src/replica/modules/mirror-positions.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import { LIST_CRONS, SET_CRON } from '../../../../src/wire/operations/cron.ts';
import { DEFINE_GROUP, INSPECT_GROUPS } from '../../../../src/wire/operations/groups.ts';
import { ReaderKind } from '../../../../src/wire/operations/mirror-readers.ts';
import { MIRROR_ROLE, MirrorRole } from '../../../../src/wire/operations/mirrors.ts';
import { SOFT_POSITION, SoftAction, SoftReader } from '../../../../src/wire/operations/soft-positions.ts';
import { From } from '../../../../src/wire/ops.ts';
import { cronRequest } from '../../../features/cron/requests.ts';
import { HubLink } from '../../mirrors/link.ts';
import type { SimNode } from '../../node/sim-node.ts';
import type { Recorder } from '../recorder.ts';
import { append, create, outcomeOf, readAll } from '../requests.ts';
import type { Client, RemedySite } from '../site.ts';
import type { Branch, Workload } from '../workload.ts';

const log = 'standby';
const YEAR_MS = 365 * 86_400_000;

export class StandbyWorkload implements Workload {
  readonly log = log;
  readonly modules = [DESCRIBED_READERS, MIRROR_POSITIONS];

  mirrorOn(site: RemedySite, node: SimNode): MirrorSettings {
    const watcher = { isCut: () => !site.isHubReachable, reported: () => {} };
    const upstream = new HubLink(site, { nodes: [site.hub.node] }, node.process!, watcher);
    const source = { sourceLog: log, url: `sidelog://hub/${log}`, upstream };
    return { log, ...source, followsReplaced: false, position: null, copiesPositions: false };
  }

  async build(recorder: Recorder): Promise<void> {
    const { site, client } = recorder;
    let end = 0;
    const write = async (): Promise<void> => {
      await recorder.track(() => append(site.hub, log, { value: recorder.newValue() }));
      end++;
    };
    const read = (): Promise<unknown> => recorder.track(() => describePosition(site, `reader-${end}`, end));
    await create(site.hub, log);
    const group = {
      log,
      group: 'ship',
      flags: 0,
      from: From.EARLIEST,
      value: 0,
      changes: { maxAttempts: 7 },
    };
    await site.hub.invoke(DEFINE_GROUP, group);
    await site.hub.invoke(SET_CRON, { ...cronRequest({ name: 'yearly', everyMs: YEAR_MS }), log });
    await recorder.shuffle(1, 3, [write, write, write, read]);
    await recorder.track(() => put(client, 'shop', 0));
    const mark = { log, name: 'shop', reader: SoftReader.MIRROR, action: SoftAction.MARK, offset: 0 };
    await recorder.track(() => client.invoke(SOFT_POSITION, mark));
  }

  async resume({ site, client, facts }: Branch): Promise<void> {
    // A log that has lost every entry is no longer a mirror, and its status advises the operator to delete it.
    const { role } = await client.invoke(MIRROR_ROLE, { log, promotes: 0 });
    if (role === MirrorRole.NONE) await client.call((logs) => logs.delete({ log }));
    const offset = await append(site.hub, log, { value: '<unread>' });
    await describePosition(site, 'last', offset);
    await site.until('the mirror copies the last record', async () =>
      (await readAll(client, log)).some(({ value }) => String(value) === '<unread>'),
    );
    const { report } = await client.invoke(MIRROR_ROLE, { log, promotes: 1, wantsReport: true });
    const records = await readAll(client, log);
    const last = report!.created.find(({ name }) => name === 'last')!;
    const group = report!.created.find(({ name }) => name === 'ship')!;
    facts.add(
      'the created readers',
      report!.created.map(({ name }) => name),
    );
    facts.add(
      'the next record of a position',
      String(records.find((one) => one.offset === last.offset)?.value),
    );
    facts.add('the jobs that the group skips', records.filter((one) => one.offset < group.offset).length);
  }

  async probe({ client, facts }: Branch, value: string): Promise<void> {
    const { groups } = await client.invoke(INSPECT_GROUPS, { log, group: '' });
    const { crons } = await client.invoke(LIST_CRONS, { log, flags: 0, name: '', after: '' });
    facts.add(
      `the groups at ${value}`,
      groups.map(({ group, maxAttempts }) => [group, maxAttempts]),
    );
    facts.add(
      `the crons at ${value}`,
      crons.map(({ name }) => name),
    );
    facts.add(`an append of ${value}`, await outcomeOf(append(client, log, { value })));
  }
}

function put(client: Client, name: string, offset: number): Promise<unknown> {
  return client.call((logs) => logs.putPosition({ log }, name, offset, NONE));
}

/** Creates a position at the hub, and waits until the mirror has stored it with its records. */
async function describePosition(site: RemedySite, name: string, offset: number): Promise<void> {
  await put(site.hub, name, offset);
  await site.until(`the mirror describes the position ${name}`, () =>
    site.replicasOf(log).some(({ state: { modules, nextOffset } }) => {
      const row = modules.of(DESCRIBED_READERS).get(ReaderKind.POSITION, name);
      return row !== undefined && row.reader.offset >= nextOffset - 1;
    }),
  );
  // The records may have arrived after the position.
  await site.sleep(3_500);
}
