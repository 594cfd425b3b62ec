// Defines `sidelog bucket drain`. The implementation is loaded only when the command runs.
import type { Command } from '../command.ts';
import { JSON_OPTION } from '../output/output.ts';
import { SERVER_OPTIONS } from '../serve/serve.ts';

const OF_SERVE = Object.entries(SERVER_OPTIONS).map(([name, spec]) => [name, { ...spec, unlisted: true }]);

export const drainCommand: Command = {
  name: 'bucket drain',
  operands: 'URL',
  arity: [1, 1],
  summary: 'deliver the records that stopped instances of a pool have not sent',
  options: {
    ...Object.fromEntries(OF_SERVE),
    ...JSON_OPTION,
    'data-dir': { type: 'string', hint: 'DIR', help: 'temporary folder for downloads (default: TMPDIR)' },
    timeout: {
      type: 'string',
      hint: 'DURATION',
      help: 'skip an instance that makes no progress for this long (default 1m)',
    },
    'retry-dead': { type: 'boolean', help: 'send dead letters again' },
    discard: {
      type: 'string',
      multiple: true,
      hint: 'INSTANCE',
      help: 'delete this instance even if it has dead letters, or records without a forward',
    },
  },
  details: `URL is s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX.
Give the pool's forwards as to sidelog serve: with --config, --forward or SIDELOG_ variables.
The command adopts each instance that has stopped, was silent for five minutes, or is parked, and prints a line for it.
It waits until every other instance has renewed its marker, which takes up to a minute, or counts as silent.
Exits 0 only if no stopped instance has a backlog. To read a parked one: sidelog restore URL/instances/INSTANCE`,
  run: async (input) => (await import('./drain.ts')).drain(input),
};
