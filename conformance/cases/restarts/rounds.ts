// What the target and the command line decide about the rounds of a recovery case.
import type { Context } from '../../engine/context.ts';
import type { Ending } from './server.ts';

/** Each further round of --crash-rounds adds a random one to the sequence. */
const DEFAULT_CRASH_ROUNDS = 3;
/** More rounds could exceed the time limit of a case. */
const CRASH_ROUNDS_MAX = 15;

export function hardestCrash(t: Context): Ending {
  return t.target.hooks.has('powerloss') ? 'powerloss' : 'kill';
}

export function extraRounds(t: Context): number {
  return Math.min(t.run.crashRounds, CRASH_ROUNDS_MAX) - DEFAULT_CRASH_ROUNDS;
}
