// `sidelog completion SHELL`: completion of commands, options and the names of logs. The scripts only ask
// this program, so they stay right after an upgrade.
import { Client } from '../client/client.ts';
import { isNameRange } from '../wire/layout.ts';
import { CliError, type Command, Exit, listed, type OptionValues } from './command.ts';
import { CONNECTION_OPTIONS, connectOptions } from './connection.ts';
import { writeStdout } from './stdout.ts';

/** A person waits at the prompt. */
const LIST_WAIT_MS = 1500;

/** Each calls `sidelog completion --complete -- WORD…`, and offers files where that prints nothing. */
const SCRIPTS: ReadonlyMap<string, string> = new Map([
  [
    'bash',
    `_sidelog() {
  local words IFS=$' \\t\\n'
  # COMP_WORDS is split at colons too, which would cut HOST:PORT.
  read -ra words <<< "\${COMP_LINE:0:COMP_POINT}"
  [[ \${COMP_LINE:COMP_POINT-1:1} == ' ' ]] && words+=('')
  COMPREPLY=($("$1" completion --complete -- "\${words[@]:1}" 2> /dev/null))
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
export function completionCommand(commands: () => readonly Command[]): Command {
  return {
    name: 'completion',
    operands: 'SHELL',
    arity: [1, Number.POSITIVE_INFINITY],
    summary: 'print the completion script for bash, zsh or fish',
    options: { complete: { type: 'boolean', help: 'print what may follow these words', unlisted: true } },
    details: `Put its line into your shell's startup file:
  source <(sidelog completion bash)
  source <(sidelog completion zsh)      # after compinit
  sidelog completion fish | source
Names of logs come from the server of --to, if that is typed first, or of SIDELOG_TO.`,
    async run({ values, operands }) {
      if (values.complete === true) {
        const typed = operands.at(-1)!;
        const found = await candidates(commands(), operands.slice(0, -1), typed);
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
  const named = (count: number) => commands.find(({ name }) => name === before.slice(0, count).join(' '));
  const command = named(2) ?? named(1);
  if (command === undefined) {
    const start = before.map((word) => `${word} `).join('');
    const names = commands.map(({ name }) => name).filter((name) => name.startsWith(start));
    return names.map((name) => name.slice(start.length).split(' ')[0]!);
  }
  const { values, operandCount, awaited } = readWords(command, before.slice(command.name.split(' ').length));
  if (awaited !== null) {
    const hint = command.options[awaited]!.hint ?? '';
    return hint.includes('|') ? hint.split('|') : [];
  }
  if (typed.startsWith('-')) return [...listed(command).map(([name]) => `--${name}`), '--help'];
  const operand = (command.operands ?? '').split(' ')[operandCount];
  if (operand === 'SHELL') return [...SCRIPTS.keys()];
  const wantsLog = operand === 'LOG' && command.options.to === CONNECTION_OPTIONS.to;
  return wantsLog && command.name !== 'log create' ? logNames(values, typed) : [];
}

interface Words {
  readonly values: OptionValues;
  readonly operandCount: number;
  /** The option whose value comes next. */
  readonly awaited: string | null;
}

/** Unlike `parseCommand`, it takes a line that is not complete yet. */
function readWords({ options }: Command, words: readonly string[]): Words {
  const values: OptionValues = {};
  let operandCount = 0;
  let awaited: string | null = null;
  for (const word of words) {
    const [, name, value] = /^--([\w-]+)(?:=(.*))?$/.exec(word) ?? [];
    if (awaited !== null) {
      values[awaited] = word;
      awaited = null;
    } else if (name === undefined) {
      if (!word.startsWith('-')) operandCount++;
    } else if (options[name]?.type === 'string' && value === undefined) {
      awaited = name;
    } else {
      values[name] = value ?? true;
    }
  }
  return { values, operandCount, awaited };
}

/** Empty if the server does not answer at once, or refuses. */
async function logNames(values: OptionValues, prefix: string): Promise<string[]> {
  const patience = new Promise<[]>((resolve) => setTimeout(resolve, LIST_WAIT_MS, []));
  try {
    const client = new Client(connectOptions(values));
    const logs = await Promise.race([client.logs.list({ prefix }), patience]);
    // The shell gets these words, so none may mean anything to it, whatever the server says.
    return logs
      .map(({ log }) => log)
      .filter((log) => isNameRange(Buffer.from(log), 0, Buffer.byteLength(log)));
  } catch {
    return [];
  }
}
