// Defines the `sidelog bucket …` commands. Their implementation is loaded only when one of them runs.
import type { Command } from '../command.ts';
import { JSON_OPTION } from '../output/output.ts';
import { drainCommand } from './drain-command.ts';

const COMMON = { operands: 'URL', arity: [1, 1], options: JSON_OPTION } as const;
const SETTINGS = `URL is s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX.
The endpoint and the credentials come from the provider's usual environment variables.`;

export const bucketCommands: readonly Command[] = [
  {
    ...COMMON,
    name: 'bucket check',
    summary: 'test whether a store supports the conditional writes that sidelog needs',
    options: {
      ...JSON_OPTION,
      'bucket-allow-expiry': { type: 'boolean', help: 'pass even if a lifecycle rule deletes objects there' },
      'bucket-same-region': {
        type: 'boolean',
        help: 'pass even if the store is consistent only within a region',
      },
    },
    details: `The command creates one small object under checks/ and deletes it, and does not disturb a running node.
It exits 1 if the store fails the test, or if a lifecycle rule deletes sidelog's objects under the prefix.
${SETTINGS}`,
    run: async (input) => (await import('./actions.ts')).check(input),
  },
  {
    ...COMMON,
    name: 'bucket show',
    summary: 'show the owner, the last pack, the logs and the size of a prefix',
    details: `The command only reads. It exits 1 when an object is missing, or a pack is damaged.\nFor a pool it lists the instances.\n${SETTINGS}`,
    run: async (input) => (await import('./actions.ts')).show(input),
  },
  drainCommand,
];

export function isBucketUrl(operand: string): boolean {
  return /^(s3|gs|az):\/\//.test(operand);
}
