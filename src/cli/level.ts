// `sidelog logs level`: how much a running server writes to its own log.
import { LEVEL_PATH } from '../http/api.ts';
import { isLevel } from '../text/logger.ts';
import { CliError, Exit } from './command.ts';
import type { Command } from './command.ts';
import { CONNECTION_OPTIONS, connectOptions } from './connection.ts';
import { JSON_OPTION, printResult } from './output.ts';
import { fetchPage } from './page.ts';

export const levelCommand: Command = {
  name: 'logs level', operands: '[debug|info|warn|error]', arity: [0, 1],
  summary: 'show or change how much a running server writes to stderr',
  options: { ...JSON_OPTION, ...CONNECTION_OPTIONS },
  details: 'Level debug tells who asks for what. It holds for this one node, until its next start, and needs an administrator.',
  async run({ values, operands: [wished] }) {
    if (wished !== undefined && !isLevel(wished)) throw new CliError(`"${wished}" is no level; expected debug, info, warn or error`, Exit.usage);
    const path = `${LEVEL_PATH}?to=${wished ?? ''}`;
    const isAnswer = ({ level }: { level: string }): boolean => isLevel(level);
    const answer = await fetchPage(connectOptions(values), path, isAnswer, wished ? 'POST' : 'GET');
    const until = wished ? ', until it restarts' : '';
    printResult(values, answer, `This node logs at level ${answer.level}${until}.`);
    return Exit.ok;
  },
};
