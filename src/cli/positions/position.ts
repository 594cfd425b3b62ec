// `sidelog position …`: named positions, each the next offset that a reader wants.
import { CliError, Exit } from '../command.ts';
import type { Command } from '../command.ts';
import { CONNECTION_OPTIONS, numberOption, withClient } from '../connection.ts';
import { didYouMean } from '../../text/nearest.ts';
import { offsetWithin, placeOperand } from '../operands.ts';
import { JSON_OPTION, printResult, wantsJson } from '../output/output.ts';
import { listPositions } from './list.ts';
import { seekCommand } from './seek.ts';
import { warningsOfPut } from './warnings.ts';
import { writeWarning } from '../output/stdout.ts';

export const positionCommands: readonly Command[] = [
  {
    name: 'position get',
    operands: 'LOG NAME',
    summary: 'print a named position',
    arity: [2, 2],
    options: { ...JSON_OPTION, ...CONNECTION_OPTIONS },
    run: ({ values, operands }) => withClient(values, async (client) => {
      const offset = await client.positions.get(operands[0]!, operands[1]!);
      if (offset === null) {
        const names = (await client.positions.list(operands[0]!)).map(({ name }) => name);
        if (names.includes(operands[1]!)) {
          const problem = `log "${operands[0]}" has only a soft position "${operands[1]}"`;
          throw new CliError(`${problem}: its reader has stored no offset yet`);
        }
        throw new CliError(`log "${operands[0]}" has no position "${operands[1]}"${didYouMean(operands[1]!, names)}`);
      }
      const [log, name] = operands as [string, string];
      const sentence = `Position "${name}" of log "${log}" is at offset ${offset}.`;
      printResult(values, { log, name, offset }, sentence);
      return Exit.ok;
    }),
  },
  {
    name: 'position put',
    operands: 'LOG NAME OFFSET',
    summary: 'set a named position: an offset or end; none deletes it',
    arity: [3, 3],
    options: {
      expected: { type: 'string', hint: 'OFFSET', help: 'only if it has this value now (0 if it does not exist)' },
      ...JSON_OPTION,
      ...CONNECTION_OPTIONS,
    },
    details: 'To move a position to a time, or in all partitions of a topic, use position seek.',
    run({ values, operands }) {
      const [log, name, text] = operands as [string, string, string];
      const place = text === 'none' ? null : placeOperand(text);
      const options = { expected: numberOption(values, 'expected') };
      return withClient(values, async (client) => {
        const offset = place === null ? null : await offsetWithin(client, log, place);
        const isAsked = offset === null && !wantsJson(values);
        const isAbsent = isAsked && !(await client.positions.list(log)).some((position) => position.name === name);
        const warnings = await warningsOfPut(client, values, log, name, offset !== null && options.expected === undefined);
        if (offset === null) await client.positions.delete(log, name, options);
        else await client.positions.put(log, name, offset, options);
        const deleted = isAbsent ? 'does not exist, so nothing was deleted' : 'is deleted';
        const state = offset === null ? deleted : `is now at offset ${offset}`;
        printResult(values, { log, name, offset }, `Position "${name}" of log "${log}" ${state}.`);
        warnings.forEach(writeWarning);
        return Exit.ok;
      });
    },
  },
  {
    name: 'position list',
    operands: 'LOG [NAME]',
    summary: 'list the named positions of a log or a topic, with their lag',
    arity: [1, 2],
    options: { json: { type: 'boolean', help: 'a JSON object per position (default when piped)' }, ...CONNECTION_OPTIONS },
    run: listPositions,
  },
  seekCommand,
];
