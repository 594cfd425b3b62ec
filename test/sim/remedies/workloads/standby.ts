// A mirror without options, which is promoted after the remedy. It must still get its source's positions, groups, crons
// and scheduled records.
import type { MirrorSettings } from '../../../../src/features/mirrors/task.ts';
import { DESCRIBED_READERS } from '../../../../src/replica/modules/described-readers.ts';
import { MIRROR } from '../../../../src/replica/modules/mirror.ts';
import { MIRROR_POSITIONS } from '../../../../src/replica/modules/mirror-positions.ts';
import { ErrorCode, hasCode } from '../../../../src/wire/errors.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import { LIST_CRONS, SET_CRON } from '../../../../src/wire/operations/cron.ts';
import { DEFINE_GROUP, INSPECT_GROUPS } from '../../../../src/wire/operations/groups.ts';
import { ReaderKind } from '../../../../src/wire/operations/mirror-readers.ts';
import { MIRROR_ROLE, MirrorRole } from '../../../../src/wire/operations/mirrors.ts';
import { CANCEL_SCHEDULED } from '../../../../src/wire/operations/schedules.ts';
import { SOFT_POSITION, SoftAction, SoftReader } from '../../../../src/wire/operations/soft-positions.ts';
import { From } from '../../../../src/wire/ops.ts';
import { cronRequest } from '../../../features/cron/requests.ts';
import { HubLink } from '../../mirrors/link.ts';
import { ignore } from '../../mix/mix.ts';
import type { SimNode } from '../../node/sim-node.ts';
import type { Loss } from '../loss.ts';
import type { Recorder } from '../recorder.ts';
import { append, countOf, create, outcomeOf, readAll } from '../requests.ts';
import type { Client, RemedySite } from '../site.ts';
import { changesModule } from '../stored-log.ts';
import type { Branch, Workload } from '../workload.ts';
import { deliverPending, schedule } from './schedules.ts';

const log = 'standby';
const YEAR_MS = 365 * 86_400_000;

export class StandbyWorkload implements Workload {
  readonly log = log;
  readonly modules = [DESCRIBED_READERS, MIRROR_POSITIONS];
  readonly #scheduled: { readonly value: string; readonly state: string }[] = [];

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
    const scheduleAtHub = async (): Promise<void> => {
      const [value, state] = [recorder.newValue(), recorder.prng.pick(['pending', 'pending', 'canceled'])];
      const id = await schedule(site.hub, log, value, YEAR_MS);
      await recorder.track(() => waitForMirror(site));
      if (state === 'canceled') await site.hub.invoke(CANCEL_SCHEDULED, { log, flags: 0, ids: [id] });
      this.#scheduled.push({ value, state });
    };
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
    await recorder.shuffle(1, 3, [write, write, write, read, scheduleAtHub, scheduleAtHub]);
    await recorder.track(() => put(client, 'shop', 0));
    const mark = { log, name: 'shop', reader: SoftReader.MIRROR, action: SoftAction.MARK, offset: 0 };
    await recorder.track(() => client.invoke(SOFT_POSITION, mark));
  }

  async resume({ site, client, loss, facts }: Branch): Promise<void> {
    // A log that has lost every entry is no longer a mirror, and its status advises the operator to delete it.
    const { role } = await client.invoke(MIRROR_ROLE, { log, promotes: 0 });
    if (role === MirrorRole.NONE) await client.call((logs) => logs.delete({ log }));
    const offset = await append(site.hub, log, { value: '<unread>' });
    await describePosition(site, 'last', offset);
    await site.until('the mirror copies the last record', async () =>
      (await readAll(client, log)).some(({ value }) => String(value) === '<unread>'),
    );
    await waitForMirror(site).catch(async (error: unknown) => {
      // A copy that has lost its mark, but not all its records, looks like the mirror's own schedule log. The wait says so.
      if (!hasCode(error, ErrorCode.WRONG_STATE) || !hasOnlyUnmarkedRecords(loss)) throw error;
      await client.call((logs) => logs.delete({ log }));
      await waitForMirror(site);
    });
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
    // The source is intact, so no damage explains a difference.
    const values = await deliverPending(site, log);
    for (const { value, state } of this.#scheduled)
      facts.add(`the count of the ${state} record ${value}`, countOf(values, value));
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

function hasOnlyUnmarkedRecords({ log: stored, destroyed }: Loss): boolean {
  const intact = stored.entries.filter((entry) => !destroyed.includes(entry));
  const hasMark = intact.some(
    (entry, i) => changesModule(entry, MIRROR) && intact[i + 1]?.index === entry.index + 1,
  );
  return stored.name !== log && !hasMark && intact.some(({ records }) => records.length > 0);
}

/** Does what `sidelog log wait` does. */
function waitForMirror(site: RemedySite): Promise<void> {
  let lacks: string | undefined;
  return site.until(
    () => `the mirror has everything (it lacks ${lacks})`,
    async () => {
      const request = site.client.invoke(MIRROR_ROLE, { log, promotes: 0, waitedMs: 0 });
      // The mirror creates its log when it first connects.
      lacks = (await request.catch(ignore(ErrorCode.LOG_NOT_FOUND)))?.lacks;
      return lacks === '';
    },
  );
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
