// The cases for docs/protocol-groups.md.
import { attemptCases } from './attempts.ts';
import { claimCases } from './claims.ts';
import { deadLetterCases } from './dead-letters.ts';
import { durabilityCases } from './durability.ts';
import { fairCases } from './fair.ts';
import { fairLimitCases } from './fair-limits.ts';
import { leaseCases } from './leases.ts';
import { lifecycleCases } from './lifecycle.ts';
import { limitCases } from './limits.ts';
import { permissionCases } from './permissions.ts';
import { settingCases } from './settings.ts';
import { statisticsCases } from './statistics.ts';

export const groupCases = [
  ...lifecycleCases,
  ...claimCases,
  ...leaseCases,
  ...deadLetterCases,
  ...settingCases,
  ...limitCases,
  ...attemptCases,
  ...statisticsCases,
  ...fairCases,
  ...fairLimitCases,
  ...permissionCases,
  ...durabilityCases,
];
