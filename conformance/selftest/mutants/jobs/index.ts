// The server mutants for docs/protocol/jobs.md.
import { actionMutants } from './actions.ts';
import { outcomeMutants } from './outcomes.ts';
import { searchMutants } from './search.ts';

export const jobMutants = [...actionMutants, ...outcomeMutants, ...searchMutants];
