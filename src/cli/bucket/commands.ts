// `sidelog bucket …`. What the commands do is loaded when one of them runs.
import type { Command } from '../command.ts';
import { JSON_OPTION } from '../output.ts';
import { drainCommand } from './drain-command.ts';

const COMMON = { operands: 's3://BUCKET/PREFIX', arity: [1, 1], options: JSON_OPTION } as const;
const SETTINGS = 'Endpoint, region and credentials come from the AWS_ variables and files.';

export const bucketCommands: readonly Command[] = [
  {
    ...COMMON,
    name: 'bucket check',
    summary: 'test whether a store can keep a second writer out',
    details: `It creates one small object under checks/ and deletes it, and does not disturb a running node.\n${SETTINGS}`,
    run: async (input) => (await import('./actions.ts')).check(input),
  },
  {
    ...COMMON,
    name: 'bucket show',
    summary: 'show the owner, the last pack, the logs and the size of a prefix',
    details: `It only reads. Exits 1 when an object is missing, or a pack is damaged.\nOf a pool it lists the instances.\n${SETTINGS}`,
    run: async (input) => (await import('./actions.ts')).show(input),
  },
  drainCommand,
];

export function isBucketUrl(operand: string): boolean {
  return operand.startsWith('s3://');
}
