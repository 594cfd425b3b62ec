// `sidelog bucket drain`. What it does is loaded when it runs.
import type { Command } from '../command.ts';
import { JSON_OPTION } from '../output.ts';
import { serveCommand } from '../serve.ts';

const OF_SERVE = Object.entries(serveCommand.options).map(([name, spec]) => [
  name,
  { ...spec, unlisted: true },
]);

export const drainCommand: Command = {
  name: 'bucket drain',
  operands: 's3://BUCKET/PREFIX',
  arity: [1, 1],
  summary: 'deliver what the instances of a pool have left behind',
  options: {
    ...Object.fromEntries(OF_SERVE),
    ...JSON_OPTION,
    'data-dir': { type: 'string', hint: 'DIR', help: 'where downloads are kept meanwhile (default: TMPDIR)' },
    timeout: {
      type: 'string',
      hint: 'DURATION',
      help: 'leave an instance that delivers nothing for this long (default 1m)',
    },
    'retry-dead': { type: 'boolean', help: 'send dead letters again' },
    discard: {
      type: 'string',
      multiple: true,
      hint: 'INSTANCE',
      help: 'delete it although it has dead letters, or records without a forward',
    },
  },
  details: `Give the pool's forwards as to sidelog serve: with --config, --forward or SIDELOG_ variables.
It takes each instance that has stopped, was silent for five minutes, or is parked, and prints a line for it.
Exits 1 if one is left or parked. To read a parked one: sidelog restore s3://BUCKET/PREFIX/instances/INSTANCE`,
  run: async (input) => (await import('./drain.ts')).drain(input),
};
