// Bugs in fair groups.
import { mutantsIn } from '../marked.ts';

export const fairMutants = [
  ...mutantsIn('src/features/groups/lanes/lanes.ts', [
    {
      name: 'group-lane-counts-delayed',
      bug: 'delayed jobs count toward max_held_per_key',
      at: '«maxHeldPerKey - held»',
      code: 'maxHeldPerKey - (this.get(key)?.rows ?? 0)',
    },
    {
      name: 'group-keyless-lane-limited',
      bug: 'max_held_per_key limits the jobs without a key',
      at: '«key === NO_KEY» || maxHeldPerKey',
      code: 'false',
    },
    {
      name: 'group-lane-not-woken',
      bug: 'a lane stays blocked when an attempt ends',
      at: '«»lane.held += held;',
      code: 'if (held < 0 && lane.size > 0) return void (lane.held += held)',
    },
    {
      name: 'group-expired-ignores-key-limit',
      bug: 'an expired job ignores max_held_per_key',
      at: 'this.suspects.setVisible(key, «hasRoom»',
      code: 'true',
    },
    {
      name: 'group-lane-overtakes-delayed',
      bug: 'a fair group with BY_KEY passes a delayed job',
      at: '«!this.#group.settings.byKey»',
      code: 'lane.held === 0',
    },
    {
      name: 'group-read-ahead-limited',
      bug: 'reading ahead stops after 10,000 jobs without reporting a pause',
      at: '«»const lacksPages =',
      code: 'if (this.waitingJobs >= 10_000) { this.readTo = offset + 1; return ReadAheadPause.NONE; }',
    },
  ]),
  ...mutantsIn('src/features/groups/lanes/lane-order.ts', [
    {
      name: 'group-lanes-take-turns',
      bug: 'lanes take turns regardless of their held jobs',
      at: '* «RANK_PER_HELD»',
      code: '0',
    },
    {
      name: 'group-lanes-ranked-by-attempts',
      bug: 'delayed jobs count against the share of their lane',
      at: '+ «lane.turn» : offset',
      code: '(lane.rows - lane.held) * 2 ** 32 + lane.turn',
    },
    {
      name: 'group-lanes-starve',
      bug: 'the lane with the fewest held jobs always goes first',
      at: '«»const isTurnOfEarliest =',
      code: 'return this.#shared.heap.first',
    },
    {
      name: 'group-lanes-tie-by-offset',
      bug: 'the lowest offset wins every tie between lanes',
      at: '«»const isTurnOfEarliest =',
      code: 'return [this.#shared.earliest, this.#shared.latest].sort((a, b) => a?.unopened?.first - b?.unopened?.first)[0] ?? undefined',
    },
  ]),
  ...mutantsIn('src/features/groups/lanes/lane-picker.ts', [
    {
      name: 'group-lanes-ignore-max-bytes',
      bug: 'a fair group ignores max_bytes',
      at: '«bytes > maxBytes»',
      code: 'false',
    },
  ]),
  ...mutantsIn('src/features/groups/lanes/largest-lanes.ts', [
    {
      name: 'group-lanes-sorted-by-waiting',
      bug: 'lanes are listed by their waiting jobs alone',
      at: '«[...sizes.values()]»',
      code: '[...sizes.values()].sort((a, b) => b.waiting - a.waiting)',
    },
  ]),
  ...mutantsIn('src/wire/groups/lanes.ts', [
    {
      name: 'group-lane-key-truncated-early',
      bug: 'a key of 256 bytes is marked as truncated',
      at: '«isLong || keyTruncated»',
      code: 'key?.length >= 256',
    },
  ]),
  ...mutantsIn('src/features/groups/describe.ts', [
    {
      name: 'group-lanes-in-group-list',
      bug: 'lanes are sent although the request names no group',
      at: "«request.fields.group !== ''»",
      code: 'groups.length === 1',
    },
  ]),
  ...mutantsIn('src/replica/modules/groups/group-rows.ts', [
    {
      name: 'group-skipped-not-in-backlog',
      bug: 'the backlog omits skipped jobs',
      at: '«this.size + this.unopenedCount(nextOffset)»',
      code: 'this.size + this.unopenedCount(nextOffset) - this.skipped.size',
    },
  ]),
  ...mutantsIn('src/features/groups/alter.ts', [
    {
      name: 'group-fair-resets-key-limit',
      bug: 'the TLV fair resets max_held_per_key',
      at: 'maxHeldPerKey = «group.fairness.maxHeldPerKey» }',
      code: 'fields.changes.fair === undefined ? group.fairness.maxHeldPerKey : 0',
    },
    {
      name: 'group-key-limit-resets-fair',
      bug: 'removing max_held_per_key turns fair off',
      at: '{ fair = «group.fairness.fair»,',
      code: 'group.fairness.fair && fields.changes.maxHeldPerKey !== 0',
    },
  ]),
];
