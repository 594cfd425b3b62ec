// The cases of docs/protocol/jobs.md.
import { actionCases } from './actions.ts';
import { completionCases } from './attempts.ts';
import { jobDurabilityCases } from './durability.ts';
import { listingCases } from './listing.ts';
import { outcomeCases } from './outcomes.ts';
import { jobPermissionCases } from './permissions.ts';
import { resultCases } from './results.ts';
import { searchCases } from './search.ts';

export const jobCases = [
  ...listingCases,
  ...actionCases,
  ...outcomeCases,
  ...resultCases,
  ...completionCases,
  ...searchCases,
  ...jobPermissionCases,
  ...jobDurabilityCases,
];
