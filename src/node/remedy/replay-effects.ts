// Announces the effects of a lost end below active version 9, where the log keeps the state of an ordinary replay.
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import { SCHEDULE } from '../../replica/modules/schedules/schedule.ts';
import type { Feature } from '../../replica/salvage/rule.ts';
import type { Salvage } from '../../replica/salvage/salvage.ts';
import type { ReplicaState } from '../../replica/state.ts';
import { isScheduleLog } from '../../wire/schedules/schedule-log.ts';

/** The announcements of these features are also true without the salvaged state. */
const SAME_EFFECTS: readonly Feature[] = [
  'records',
  'trims',
  'producers',
  'stream',
  'origin cursors',
  'idempotency keys',
  'keys',
  'key streams',
];

const SERIES_EFFECT =
  'scheduled records: all pending records are lost, because only a lost entry linked them to this log';
const DROP_READ_EFFECT = 'positions: drop-read deletes the records that only a forgotten reader still needs';
const CLAIMS_EFFECT =
  'groups: claim numbers are used again, so they do not fence the lost claims, and a new job may report the result of ' +
  'a lost job that had its offset';
const NOT_UPGRADED_EFFECT =
  'definitions: all state returns to that of the last intact entry, so later groups, crons, positions and fences are ' +
  'forgotten, and jobs that finished later run again; to keep more, run "sidelog upgrade finalize" before this remedy';

export function effectsOfReplay({ effects, state, log }: Salvage, replayed: ReplicaState): string[] {
  const linesOf = (feature: Feature): string[] => effects.filter((line) => line.startsWith(`${feature}:`));
  const losesSeries =
    !isScheduleLog(log.name) && replayed.modules.of(SCHEDULE).series !== state.modules.of(SCHEDULE).series;
  return [
    ...SAME_EFFECTS.flatMap(linesOf),
    ...(losesSeries ? [SERIES_EFFECT] : linesOf('scheduled records')),
    ...(replayed.stream.rules.dropRead ? [DROP_READ_EFFECT] : []),
    ...(replayed.modules.of(GROUPS).size > 0 ? [CLAIMS_EFFECT] : []),
    NOT_UPGRADED_EFFECT,
  ];
}
