// The salvage of mirrors, crons, cursors and schedule logs, for the states that the simulator rarely or never reaches.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ORIGINS } from '../../../src/replica/modules/forwards/origins.ts';
import { MIRROR, NO_PROGRESS } from '../../../src/replica/modules/mirror.ts';
import { CronChangeType, CRONS } from '../../../src/replica/modules/schedules/crons.ts';
import { SCHEDULE } from '../../../src/replica/modules/schedules/schedule.ts';
import type { SalvageContext } from '../../../src/replica/salvage/rule.ts';
import { CRONS_RULE } from '../../../src/replica/salvage/rules/crons.ts';
import { MIRROR_RULE } from '../../../src/replica/salvage/rules/mirror.ts';
import { ORIGINS_RULE } from '../../../src/replica/salvage/rules/origins.ts';
import { SCHEDULES_RULE } from '../../../src/replica/salvage/rules/schedules.ts';
import { ReplicaState } from '../../../src/replica/state.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { MirrorRole } from '../../../src/wire/operations/mirrors.ts';

const test = suite('the salvage of progress');

const scheduleLog = (digit: string): string => `$schedule.${digit.repeat(16)}.jobs`;
const lossAt = (offset: number, isEnd = false) => ({
  firstIndex: offset,
  lastIndex: offset,
  firstOffset: offset,
  endOffset: offset + 1,
  isEnd,
  mayHaveControl: true,
});

/** By default, the log has lost its end from offset 10 on. */
function contextOf(facts = {}, losses = [lossAt(10, true)]): SalvageContext {
  return {
    log: {
      name: 'jobs',
      createdMs: 100,
      isCompacted: false,
      firstOffset: 0,
      nextOffset: 10,
      siblings: [],
      ...facts,
    },
    state: new ReplicaState(Buffer.alloc(16)),
    baseIndex: 0,
    ahead: losses.at(-1)!.isEnd ? new ReplicaState(Buffer.alloc(16)) : null,
    losses,
    isInDoubt: true,
    announce: () => {},
  };
}

test('a local record proves a promotion whose entry is lost', () => {
  const context = contextOf({}, [lossAt(5)]);
  context.state.modules.of(MIRROR).apply({ ...NO_PROGRESS, isTable: 1 });
  const salvage = MIRROR_RULE.start(context);
  salvage.observe!(buildBatch([{ value: 'local' }]), 0);
  salvage.finish();
  assert.is(context.state.modules.of(MIRROR).current!.role, MirrorRole.PROMOTED);
});

test("a plain mirror's progress is moved back to the log's end", () => {
  const context = contextOf();
  context.ahead!.modules.of(MIRROR).apply({ ...NO_PROGRESS, sourceBase: 100, localBase: 2, next: 112 });
  MIRROR_RULE.start(context).finish();
  assert.is(context.state.modules.of(MIRROR).current!.next, 108);
});

test('a cron does not wait for runs at reused offsets', () => {
  const context = contextOf();
  const ahead = context.ahead!.modules.of(CRONS);
  ahead.apply({ type: CronChangeType.SET, row: { name: 'report', lastOffset: 12 } });
  ahead.apply({ type: CronChangeType.OVERLAP, name: 'report', offsets: [9, 10] });
  CRONS_RULE.start(context).finish();
  const crons = context.state.modules.of(CRONS);
  assert.equal([crons.get('report')!.lastOffset, crons.overlapsOf('report')], [NONE, [9]]);
});

test("a snapshot beyond the end supplies a log's sources, but no proof of a write", () => {
  const context = contextOf();
  const names = ['shop', '$orders', '$orders/forward/out'];
  for (const origin of names)
    context.ahead!.modules.of(ORIGINS).apply({ origin, next: 1, check: Buffer.from('x') });
  ORIGINS_RULE.start(context).finish();
  assert.equal(
    names.map((origin) => context.state.modules.of(ORIGINS).get(origin)?.check.toString()),
    [undefined, 'x', ''],
  );
});

test('a schedule log uses trimmed originals if their copies may be lost, back to the previous gap', () => {
  const context = contextOf({ name: scheduleLog('a') }, [lossAt(2), lossAt(7)]);
  context.state.logStart = 6;
  SCHEDULES_RULE.start(context).finish();
  assert.is(context.state.logStart, 3);
});

test('a log does not adopt the schedule log of an earlier or later log with its name', () => {
  const siblings = [
    { name: scheduleLog('a'), createdMs: 50 },
    { name: 'jobs', createdMs: 200 },
    { name: scheduleLog('b'), createdMs: 250 },
  ];
  const context = contextOf({ siblings });
  SCHEDULES_RULE.start(context).finish();
  assert.not.ok(context.state.modules.has(SCHEDULE));
});

test.run();
