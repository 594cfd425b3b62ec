// The `sidelog log` commands for mirrors.
import { Client } from '../../client/client.ts';
import { invoke } from '../../client/invoke.ts';
import { NONE } from '../../wire/limits.ts';
import { type CreatedReader, ReaderKind } from '../../wire/operations/mirror-readers.ts';
import { MIRROR_ROLE } from '../../wire/operations/mirrors.ts';
import { counted, printResult } from '../output/output.ts';
import type { LogCommand } from './log.ts';
import { WAIT } from './log-wait.ts';
import { writeWarning } from '../output/stdout.ts';

const PROMOTE: LogCommand = {
  name: 'log promote',
  operands: 'LOG',
  arity: [1, 1],
  summary: 'end a mirror permanently, and make its log or topic writable',
  options: {},
  details:
    "It creates the source's positions, groups, crons and scheduled records, and lists what only the source has. It does not contact " +
    'the source, so records that the mirror has not read yet never arrive. Repeat it if it fails.',
  prepare:
    ({ values, operands: [log] }) =>
    async (client) => {
      const { warnings, sourceOffset, report } = await invoke(Client.contextOf(client), MIRROR_ROLE, {
        log: log!,
        promotes: 1,
        wantsReport: true,
      });
      for (const warning of warnings) writeWarning(warning);
      const copied =
        sourceOffset === undefined
          ? []
          : [`It lacks any records of its source from offset ${sourceOffset} on.`];
      const sentence = `Promoted "${log}". It now accepts appends.`;
      const { created = [], unlisted = 0, scheduled = 0, leftBehind = [] } = report ?? {};
      const readers = created.map(readerOf);
      const result = {
        log,
        promoted: true,
        sourceOffset,
        created: readers,
        unlisted,
        scheduled,
        leftBehind,
        warnings,
      };
      printResult(
        values,
        result,
        sentence,
        ...copied,
        ...(scheduled > 0 ? [`It has ${counted(scheduled, 'scheduled record')}.`] : []),
        ...section('Created:', [
          ...readers.map(describeReader),
          ...(unlisted > 0 ? [`and ${unlisted} more`] : []),
        ]),
        ...section('Left behind:', leftBehind),
      );
    },
};

interface ShownReader {
  readonly log: string;
  readonly kind: 'position' | 'group' | 'cron';
  readonly name: string;
  readonly offset: number | undefined;
}

function readerOf({ log, kind, name, offset }: CreatedReader): ShownReader {
  const noun = kind === ReaderKind.GROUP ? 'group' : kind === ReaderKind.CRON ? 'cron' : 'position';
  return { log, kind: noun, name, offset: offset === NONE ? undefined : offset };
}

function describeReader({ log, kind, name, offset }: ShownReader): string {
  return `${kind} ${name} of ${log}${offset === undefined ? '' : `, at offset ${offset}`}`;
}

function section(heading: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : [heading, ...lines.map((line) => `  ${line}`)];
}

export const MIRROR_COMMANDS: readonly LogCommand[] = [WAIT, PROMOTE];
