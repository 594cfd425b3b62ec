// `sidelog logs level`: how much a running server writes to its own log.
import { LEVEL_PATH } from '../http/api.ts';
import { isLevel } from '../text/logger.ts';
import { CliError, Exit } from './command.ts';
import type { Command } from './command.ts';
import { CONNECTION_OPTIONS, connectOptions } from './connection.ts';
import { fetchPage } from './page.ts';
import { printJson } from './stdout.ts';

export const levelCommand: Command = {
  name: 'logs level', operands: '[debug|info|warn|error]', arity: [0, 1],
  summary: 'show or change how much a running server writes to stderr',
  options: CONNECTION_OPTIONS,
  details: 'Level debug tells who asks for what. It holds for this one node, until its next start, and needs an administrator.',
  async run({ values, operands: [wished] }) {
    if (wished !== undefined && !isLevel(wished)) throw new CliError(`"${wished}" is no level; expected debug, info, warn or error`, Exit.usage);
    printJson(await fetchPage<{ level: string }>(connectOptions(values), `${LEVEL_PATH}?to=${wished ?? ''}`, ({ level }) => isLevel(level), wished ? 'POST' : 'GET'));
    return Exit.ok;
  },
};
