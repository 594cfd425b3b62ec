// The server mutants for docs/protocol/groups.md.
import { deadLetterMutants } from './dead-letters.ts';
import { deliveryMutants } from './delivery.ts';
import { fairMutants } from './fair.ts';
import { leaseMutants } from './leases.ts';
import { recoveryMutants } from './recovery.ts';
import { settingMutants } from './settings.ts';
import { statisticsMutants } from './statistics.ts';

export const groupMutants = [
  ...settingMutants,
  ...deliveryMutants,
  ...leaseMutants,
  ...deadLetterMutants,
  ...statisticsMutants,
  ...fairMutants,
  ...recoveryMutants,
];
