// `sidelog completion SHELL`: completes commands, options and the names of logs, groups, positions and
// forwards. The shell scripts only call this program, so they remain correct after an upgrade.
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from '../client/client.ts';
import { isNameRange } from '../wire/layout.ts';
import { CliError, type Command, Exit, listed, type OptionValues } from './command.ts';
import { spellingsOf } from './commands.ts';
import { CONNECTION_OPTIONS, connectOptions, type ServerOptions } from './connection.ts';
import { fetchPage } from './page.ts';
import { writeStdout } from './output/stdout.ts';

/** This timeout is short because a user is waiting at the prompt. */
const LIST_WAIT_MS = 1500;

/**
 * Each script calls `sidelog completion --complete -- WORD…` and falls back to file names if that prints
 * nothing.
 */
const SCRIPTS: ReadonlyMap<string, string> = new Map([
  [
    'bash',
    `_sidelog() {
  local words IFS=$' \\t\\n'
  # COMP_WORDS is split at colons too, which would cut HOST:PORT.
  read -ra words <<< "\${COMP_LINE:0:COMP_POINT}"
  [[ \${COMP_LINE:COMP_POINT-1:1} == ' ' ]] && words+=('')
  # An alias is expanded only where its name is written out.
  local program='"$1"'
  alias -- "$1" &> /dev/null && program=$1
  COMPREPLY=($(eval "$program"' completion --complete -- "\${words[@]:1}"' 2> /dev/null))
}
complete -o default -F _sidelog sidelog
`,
  ],
  [
    'zsh',
    `#compdef sidelog
_sidelog() {
  local -a found
  found=(\${(f)"$("\${words[1]}" completion --complete -- "\${(@)words[2,CURRENT]}" 2> /dev/null)"})
  if (( $#found )); then compadd -a found; else _files; fi
}
# zsh completes what an alias stands for, such as node, so the alias becomes a function.
if [[ -n \${aliases[sidelog]-} && " \${aliases[sidelog]} " != *' sidelog '* ]]; then
  functions[sidelog]="\${aliases[sidelog]} \\"\\$@\\""
  unalias sidelog
fi
if [[ $funcstack[1] == _sidelog ]]; then _sidelog "$@"; else compdef _sidelog sidelog; fi
`,
  ],
  [
    'fish',
    `function __sidelog_complete
  set -l words (commandline -opc)
  set -l current (commandline -ct)
  set -l found (sidelog completion --complete -- $words[2..-1] "$current" 2> /dev/null)
  if set -q found[1]
    printf '%s\\n' $found
  else
    __fish_complete_path "$current"
  end
end
complete -c sidelog -f -a '(__sidelog_complete)'
`,
  ],
]);

/** `commands` is a function because this command is one of them. */
export function completionCommand(commands: () => Promise<readonly Command[]>): Command {
  return {
    name: 'completion',
    operands: 'SHELL',
    arity: [1, Number.POSITIVE_INFINITY],
    summary: 'print the completion script for bash, zsh or fish',
    options: { complete: { type: 'boolean', help: 'print what may follow these words', unlisted: true } },
    details: `Add one of these lines to your shell's startup file:
  source <(sidelog completion bash)
  source <(sidelog completion zsh)      # after compinit
  sidelog completion fish | source
Names come from the server of --to, if that is typed first, or of SIDELOG_TO.`,
    async run({ values, operands }) {
      if (values.complete === true) {
        const typed = operands.at(-1)!;
        const found = await candidates(await commands(), operands.slice(0, -1), typed);
        for (const word of new Set(found)) if (word.startsWith(typed)) void writeStdout(`${word}\n`);
        return Exit.ok;
      }
      const script = SCRIPTS.get(operands.join(' '));
      if (script === undefined) throw new CliError('expected one of bash, zsh or fish', Exit.usage);
      void writeStdout(script);
      return Exit.ok;
    },
  };
}

async function candidates(
  commands: readonly Command[],
  before: readonly string[],
  typed: string,
): Promise<readonly string[]> {
  const named = (count: number) =>
    commands.find((one) => spellingsOf(one).includes(before.slice(0, count).join(' ')));
  const command = named(2) ?? named(1);
  if (command === undefined) {
    const start = before.map((word) => `${word} `).join('');
    const names = commands.flatMap(spellingsOf).filter((name) => name.startsWith(start));
    return names.map((name) => name.slice(start.length).split(' ')[0]!);
  }
  // Words after `--` belong to another program.
  if (before.includes('--')) return [];
  const { values, operands, awaited } = readWords(command, before.slice(command.name.split(' ').length));
  if (awaited !== null) {
    const { hint = '', choices = [] } = command.options[awaited]!;
    if (awaited === 'position') return askServer(values, 'NAME', operands[0], typed);
    return hint.includes('|') ? hint.split('|') : choices;
  }
  if (typed.startsWith('-')) return [...listed(command).map(([name]) => `--${name}`), '--help'];
  const operand = (command.operands ?? '').split(' ')[operands.length]?.replace(/^\[|\]$/g, '') ?? '';
  if (/^[a-z]+(\|[a-z]+)+$/.test(operand)) return operand.split('|');
  if (operand === 'SHELL') return [...SCRIPTS.keys()];
  const isNew = command.name === 'log create' || (command.name === 'group create' && operand === 'GROUP');
  if (isNew || command.options.to !== CONNECTION_OPTIONS.to) return [];
  return askServer(values, operand, operands[0], typed);
}

interface Words {
  readonly values: OptionValues;
  readonly operands: readonly string[];
  /** The option whose value comes next. */
  readonly awaited: string | null;
}

/** Parses a command line. Unlike `parseCommand`, it accepts an incomplete one. */
function readWords({ options }: Command, words: readonly string[]): Words {
  const values: OptionValues = {};
  const operands: string[] = [];
  let awaited: string | null = null;
  for (const word of words) {
    const [, name, value] = /^--([\w-]+)(?:=(.*))?$/.exec(word) ?? [];
    if (awaited !== null) {
      values[awaited] = word;
      awaited = null;
    } else if (name === undefined) {
      if (!word.startsWith('-')) operands.push(word);
    } else if (options[name]?.type === 'string' && value === undefined) {
      awaited = name;
    } else {
      values[name] = value ?? true;
    }
  }
  return { values, operands, awaited };
}

/**
 * Asks the server for the names that can fill a placeholder. Returns none if the server is slow or refuses
 * the request.
 */
async function askServer(
  values: OptionValues,
  placeholder: string,
  log: string | undefined,
  prefix: string,
): Promise<string[]> {
  const timeout = sleep<[]>(LIST_WAIT_MS, []);
  try {
    const names = await Promise.race([
      namesOf(connectOptions(values), placeholder, log ?? '', prefix),
      timeout,
    ]);
    // These words go to the shell, so drop any name that could contain shell syntax, whatever the server
    // returned.
    return names.filter((name) => isNameRange(Buffer.from(name), 0, Buffer.byteLength(name)));
  } catch {
    return [];
  }
}

async function namesOf(
  server: ServerOptions,
  placeholder: string,
  log: string,
  prefix: string,
): Promise<string[]> {
  switch (placeholder) {
    case 'LOG':
      return (await new Client(server).logs.list({ prefix })).map((one) => one.log);
    case 'GROUP':
      return (await new Client(server).groups.list(log)).map(({ group }) => group);
    case 'NAME':
      return (await new Client(server).positions.list(log)).map(({ name }) => name);
    case 'NODE':
      return (await new Client(server).describeCluster()).nodes.map(({ node }) => node);
    case 'FORWARD': {
      const page = await fetchPage<{ forwards: { name: string }[] }>(server, '/v1/forwards', 'forwards');
      return page.forwards.map(({ name }) => name);
    }
    default:
      return [];
  }
}
