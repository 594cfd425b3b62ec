// `sidelog link sign`: prints a signed link. The command reads the secret file and contacts no server.
import { linkSecretSource } from '../access/link-secrets.ts';
import { signLink } from '../client/sign-link.ts';
import { SettingError } from '../start/config.ts';
import { parseDuration } from '../text/units.ts';
import { CliError, type Command, type CommandInput, Exit, type ExitCode } from './command.ts';
import { parsedOption, setting } from './connection.ts';
import { checkName } from './operands.ts';
import { writeStdout } from './output/stdout.ts';

export const linkCommand: Command = {
  name: 'link sign',
  operands: 'LOG KEY',
  arity: [2, 2],
  summary: 'print a link with which a browser can read one key',
  options: {
    'link-secret-file': { type: 'string', hint: 'FILE', help: 'the --link-secret-file of the server' },
    'valid-for': { type: 'string', hint: 'TIME', help: 'how long the link is valid (default 1h)' },
    stream: { type: 'boolean', help: 'link to the stream /v1/stream/LOG/KEY instead of plain records' },
  },
  details: `The command signs with the first secret in the file that covers LOG. It prints a path for the
server's --link-listen port:
  curl "localhost:8401$(sidelog link sign chat 7 --link-secret-file links.txt)"`,
  run: sign,
};

async function sign({ values, operands: [log = '', key = ''] }: CommandInput): Promise<ExitCode> {
  checkName('LOG', log);
  const validForMs = parsedOption(values, 'valid-for', parseDuration);
  if (validForMs === 0) throw new CliError('--valid-for must be longer than 0', Exit.usage);
  const file = setting(values, 'link-secret-file');
  if (file === undefined) throw new CliError('link sign needs --link-secret-file FILE', Exit.usage);
  const source = linkSecretSource(file);
  const secrets = await source
    .read()
    .then(source.parse)
    .catch((error: unknown) => {
      throw error instanceof SettingError ? new CliError(error.message, Exit.usage) : error;
    });
  const secret = secrets.secretFor(log);
  if (secret === null) throw new CliError(`no secret in ${file} covers log "${log}"; add the name to a line`);
  try {
    await writeStdout(`${signLink(log, key, { secret, validForMs, stream: values.stream === true })}\n`);
  } catch (error) {
    throw error instanceof TypeError ? new CliError(error.message, Exit.usage) : error;
  }
  return Exit.ok;
}
