// The cases for docs/protocol/groups.md.
import { attemptCases } from './attempts.ts';
import { claimCases } from './claims.ts';
import { deadLetterCases } from './dead-letters.ts';
import { durabilityCases } from './durability.ts';
import { dyingCases } from './dying.ts';
import { fairCases } from './fair.ts';
import { fairLimitCases } from './fair-limits.ts';
import { leaseCases } from './leases.ts';
import { lifecycleCases } from './lifecycle.ts';
import { limitCases } from './limits.ts';
import { permissionCases } from './permissions.ts';
import { settingCases } from './settings.ts';
import { sideEffectCases } from './side-effects.ts';
import { statisticsCases } from './statistics.ts';
import { waitLimitCases } from './wait-limit.ts';

export const groupCases = [
  ...lifecycleCases,
  ...claimCases,
  ...leaseCases,
  ...deadLetterCases,
  ...dyingCases,
  ...sideEffectCases,
  ...waitLimitCases,
  ...settingCases,
  ...limitCases,
  ...attemptCases,
  ...statisticsCases,
  ...fairCases,
  ...fairLimitCases,
  ...permissionCases,
  ...durabilityCases,
];
