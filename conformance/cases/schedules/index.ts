// The cases of docs/protocol/schedules.md.
import { cronDefinitionCases } from './cron-definitions.ts';
import { cronRunCases } from './cron-runs.ts';
import { cronTimeCases } from './cron-times.ts';
import { scheduleDurabilityCases } from './durability.ts';
import { fullLogCases } from './full-log.ts';
import { scheduleIdCases } from './ids.ts';
import { scheduleKeyCases } from './keys.ts';
import { pendingCases } from './pending.ts';
import { schedulePermissionCases } from './permissions.ts';
import { scheduledRecordCases } from './records.ts';

export const scheduleCases = [
  ...scheduledRecordCases,
  ...pendingCases,
  ...scheduleKeyCases,
  ...scheduleIdCases,
  ...cronDefinitionCases,
  ...cronTimeCases,
  ...cronRunCases,
  ...fullLogCases,
  ...schedulePermissionCases,
  ...scheduleDurabilityCases,
];
