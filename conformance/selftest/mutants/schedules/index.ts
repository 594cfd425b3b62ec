// The server mutants for docs/protocol/schedules.md.
import { cronMutants } from './crons.ts';
import { keyMutants } from './keys.ts';
import { recordMutants } from './records.ts';

export const scheduleMutants = [...recordMutants, ...keyMutants, ...cronMutants];
