// The part of the cron feature that is loaded at first use.
import { CronLeader } from './leader.ts';
import { createDescribed, list, remove, run, set } from './requests.ts';

export const ENGINE = { CronLeader, createDescribed, list, remove, run, set };
export type Engine = typeof ENGINE;
