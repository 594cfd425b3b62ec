// Every command that a message advises must run as it is printed.
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { parseCommand } from '../../src/cli/command.ts';
import { allCommands } from '../../src/cli/commands.ts';
import { shellWord } from '../../src/wire/shell-word.ts';

const test = suite('cli/advised-commands');

/** An inserted value. Its expression has no nested braces. */
const VALUE = String.raw`\$\{[^{}]*\}`;
/** A value, an option, a placeholder in capitals, a number with its unit, or a word that commands take literally. */
const ARGUMENT = String.raw`(?:(?:${VALUE}|[A-Z\d]\w*|--?[a-z][\w-]*|--|none|dead|json|certs)(?![a-z]))`;

interface Advice {
  readonly place: string;
  readonly name: string;
  readonly words: readonly string[];
  /** The message ends the command with a quote, so no part of it is missing. */
  readonly isComplete: boolean;
}

/** Returns the lines of the sources, without comments. */
function sourceLines(): { place: string; line: string }[] {
  const files = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter((file) =>
    file.endsWith('.ts'),
  );
  return files.flatMap((file) =>
    readFileSync(`src/${file}`, 'utf8')
      .split('\n')
      .flatMap((line, i) => (/^\s*(\/\/|\/?\*)/.test(line) ? [] : { place: `src/${file}:${i + 1}`, line })),
  );
}

async function findAdvice(): Promise<Advice[]> {
  const names = (await allCommands()).map(({ name }) => name).sort((a, b) => b.length - a.length);
  const pattern = new RegExp(`("?)sidelog (${names.join('|')})(?![\\w-])((?: ${ARGUMENT})*)("?)`, 'g');
  return sourceLines().flatMap(({ place, line }) =>
    [...line.matchAll(pattern)].map(([, opening, name, rest, closing]) => {
      const words = rest!.match(new RegExp(ARGUMENT, 'g')) ?? [];
      return { place, name: name!, words, isComplete: opening !== '' && closing !== '' };
    }),
  );
}

test('a quoted word reaches the program unchanged, and an ordinary name needs no quotes', () => {
  const words = [
    '$schedule.orders',
    '$kafka-groups',
    'my certs',
    "it's",
    '`id`',
    '*',
    '~',
    'a;b',
    'a\nb',
    '',
  ];
  const printed = execFileSync('sh', ['-c', `printf '%s|' ${words.map(shellWord).join(' ')}`], {
    encoding: 'utf8',
  });
  assert.is(printed, `${words.join('|')}|`);
  assert.is(shellWord('orders.p0'), 'orders.p0');
});

test('every quoted command in a message exists', async () => {
  const names = (await allCommands()).map(({ name }) => name);
  const unknown = sourceLines().flatMap(({ place, line }) =>
    [...line.matchAll(/(?:"|(?:run|with|see): )sidelog ([a-z][a-z -]*)(.?)/g)]
      .filter(([, text, next]) => next !== '$' || !names.some((name) => name.startsWith(text!)))
      .filter(([, text]) => !['help', ...names].some((name) => `${text} `.startsWith(`${name} `)))
      .filter(([, text]) => !text!.includes('--help'))
      .map(([advice]) => `${place}: ${advice}`),
  );
  assert.equal(unknown, []);
});

test("the command line's parser accepts every advised command", async () => {
  const commands = await allCommands();
  const advice = await findAdvice();
  assert.ok(advice.length > 200, `only ${advice.length} commands were found`);
  const faults = advice.flatMap(({ place, name, words, isComplete }) => {
    const command = commands.find((one) => one.name === name)!;
    // A value may stand for several words, and a sentence may name a command or an option without its arguments.
    const isChecked = isComplete && words.length > 0;
    const arity: [number, number] = isChecked ? (command.arity ?? [0, 0]) : [0, Infinity];
    const args = words.map((word) => (word.startsWith('$') ? 'value' : word));
    if (words.some((word) => word.includes('.join('))) return [];
    const lacksValue = command.options[args.at(-1)?.slice(2) ?? '']?.type === 'string' && !isChecked;
    try {
      if (!args.includes('--help'))
        parseCommand({ ...command, arity }, lacksValue ? [...args, 'value'] : args);
      return [];
    } catch (error) {
      return `${place}: sidelog ${name} ${words.join(' ')}: ${(error as Error).message}`;
    }
  });
  assert.equal(faults, []);
});

test('paths and the names of hidden logs are quoted', async () => {
  const commands = await allCommands();
  const unquoted = (await findAdvice()).flatMap(({ place, name, words }) => {
    const { options, operands = '', acceptsHiddenLog } = commands.find((one) => one.name === name)!;
    const needsQuotes = (i: number): boolean => {
      const hint = options[words[i - 1]?.slice(2) ?? '']?.hint ?? (i === 0 ? operands.split(' ')[0]! : '');
      return /^\[?(DIR|FILE|FOLDER|PATH)/.test(hint) || (i === 0 && acceptsHiddenLog === true);
    };
    const isBare = (word: string): boolean => word.startsWith('$') && !word.includes('shellWord(');
    return words.flatMap((word, i) => (isBare(word) && needsQuotes(i) ? `${place}: ${word}` : []));
  });
  assert.equal(unquoted, []);
});

test.run();
