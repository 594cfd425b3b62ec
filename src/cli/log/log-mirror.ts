// The `sidelog log` commands for mirrors.
import { Client } from '../../client/client.ts';
import { invoke } from '../../client/invoke.ts';
import { MIRROR_ROLE } from '../../wire/operations/mirrors.ts';
import { printResult } from '../output/output.ts';
import type { LogCommand } from './log.ts';

const PROMOTE: LogCommand = {
  name: 'log promote',
  operands: 'LOG',
  arity: [1, 1],
  summary: 'end a mirror permanently, and make its log or topic writable',
  options: {},
  details: 'It does not contact the source. Records that the mirror has not read yet never arrive.',
  prepare:
    ({ values, operands: [log] }) =>
    async (client) => {
      const { warnings, sourceOffset } = await invoke(Client.contextOf(client), MIRROR_ROLE, {
        log: log!,
        promotes: 1,
      });
      for (const warning of warnings) process.stderr.write(`sidelog: warning: ${warning}\n`);
      const copied =
        sourceOffset === undefined
          ? []
          : [`It lacks any records of its source from offset ${sourceOffset} on.`];
      const sentence = `Promoted "${log}". It now accepts appends.`;
      printResult(values, { log, promoted: true, sourceOffset }, sentence, ...copied);
    },
};

export const MIRROR_COMMANDS: readonly LogCommand[] = [PROMOTE];
