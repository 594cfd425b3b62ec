// `sidelog log-level`: how much a running server writes to its own log.
import { LEVEL_PATH } from '../http/answer.ts';
import { isLevel } from '../text/logger.ts';
import { CliError, Exit } from './command.ts';
import type { Command } from './command.ts';
import { CONNECTION_OPTIONS, connectOptions } from './connection.ts';
import { JSON_OPTION, printResult } from './output/output.ts';
import { fetchPage } from './page.ts';

export const levelCommand: Command = {
  name: 'log-level', operands: '[debug|info|warn|error]', arity: [0, 1],
  summary: 'show or change the log level of a running server',
  options: { ...JSON_OPTION, ...CONNECTION_OPTIONS },
  details: 'Level debug logs every request. A change needs admin, and lasts until this node restarts.',
  async run({ values, operands: [word] }) {
    const wished = word?.toLowerCase();
    if (wished !== undefined && !isLevel(wished)) throw new CliError(`"${wished}" is not a level; expected debug, info, warn or error`, Exit.usage);
    const path = `${LEVEL_PATH}?to=${wished ?? ''}`;
    const isAnswer = ({ level }: { level: string }): boolean => isLevel(level);
    const answer = await fetchPage(connectOptions(values), path, isAnswer, wished ? 'POST' : 'GET');
    const until = wished ? ', until it restarts' : '';
    printResult(values, answer, `This node logs at level ${answer.level}${until}.`);
    return Exit.ok;
  },
};
