// The reference's commands. Unlike `--help`, the page explains a shared option or note only once.
import { type Command, flagOf, listed, type OptionSpec, usageLine } from '../../src/cli/command.ts';
import { allCommands } from '../../src/cli/commands.ts';
import { CONNECTION_OPTIONS } from '../../src/cli/connection.ts';
import { SERVER_OPTIONS } from '../../src/cli/serve/serve.ts';
import { code } from './markdown.ts';

type Option = [name: string, spec: OptionSpec];

const COMMANDS = await allCommands();
/** The introduction explains these flags, and usage lines only name them. */
const COMMON_FLAGS = ['to', 'json', 'yes'];

const item = ([name, spec]: Option): string => `- ${code(flagOf(name, spec))}: ${spec.help}`;
const link = ({ name }: Command): string => `[${name}](#${name.replaceAll(' ', '-')})`;
const nounOf = ({ name }: Command): string => name.split(' ')[0];

/** `consume --json` selects a format, and a pipe does not imply it. */
function isCommon(command: Command, name: string): boolean {
  if (name in CONNECTION_OPTIONS) return command.options[name] === CONNECTION_OPTIONS[name];
  return COMMON_FLAGS.includes(name) && name in command.options && !('format' in command.options);
}

function ownOptions(command: Command): Option[] {
  const isSetting = (name: string, spec: OptionSpec): boolean =>
    spec === SERVER_OPTIONS[name] && name !== 'config';
  return listed(command).filter(([name, spec]) => !isCommon(command, name) && !isSetting(name, spec));
}

/** Lists the options. Those that a related command has already explained become a link to that command. */
function optionList(command: Command, related: readonly Command[]): string {
  let remaining = ownOptions(command);
  const references: string[] = [];
  for (const other of related) {
    const explained = ownOptions(other).map(item);
    const shared = remaining.filter((option) => explained.includes(item(option)));
    if (shared.length < 2) continue;
    remaining = remaining.filter((option) => !shared.includes(option));
    references.push(`- ${shared.map(([name]) => code(`--${name}`)).join(', ')}: see ${link(other)}`);
  }
  return [...remaining.map(item), ...references].join('\n');
}

/** Splits a command's notes into runs of prose and runs of indented examples. */
const blocksOf = ({ details = '' }: Command): string[] =>
  details.match(/(?:^ +.*\n?)+|(?:^\S.*\n?)+/gm) ?? [];
const isExample = (block: string): boolean => block.startsWith(' ');
const proseOf = (command: Command): string =>
  blocksOf(command)
    .filter((block) => !isExample(block))
    .join('');

function notes(command: Command, related: readonly Command[]): string[] {
  const prose = proseOf(command);
  const same = related.find((other) => prose !== '' && proseOf(other) === prose);
  if (same !== undefined) return [`The notes on ${link(same)} apply.`];
  return blocksOf(command).map((block) => {
    if (isExample(block)) return `\`\`\`text\n${block.replace(/^ {2}/gm, '').trimEnd()}\n\`\`\``;
    const literals =
      /`([^`]+)`|"(sidelog [^"]+)"|(--[a-z-]*(?: (?:[A-Z]+|json)\b)?|\{\S+\}|\\\S|[\w-]*\*[\w.]*|\b_\w+)/g;
    return block.trimEnd().replace(literals, (_, quoted, command, word) => code(quoted ?? command ?? word));
  });
}

function section(command: Command, index: number): string {
  const related = COMMANDS.slice(0, index).filter((other) => nounOf(other) === nounOf(command));
  const flags = COMMON_FLAGS.filter((name) => isCommon(command, name) && !command.options[name].unlisted);
  const common = flags.map((name) => ` [--${name}]`).join('');
  const usage = usageLine(command).replace('usage: sidelog ', '').replace(' [OPTIONS]', common);
  const summary = `${code(usage)}: ${command.summary}.`;
  const parts = [`## ${command.name}`, summary, optionList(command, related), ...notes(command, related)];
  return parts.filter((part) => part !== '').join('\n\n');
}

export const commandSections =
  (): string => `Run these as \`sidelog COMMAND\`. The verbs \`show\` and \`describe\` are interchangeable.
\`--json\` prints JSON, which most commands also do when piped. \`--yes\` skips the confirmation.
A command marked \`[--to]\` accepts these options, or the variables \`SIDELOG_TO\`, \`SIDELOG_TLS_CA\` and so on:

${Object.entries(CONNECTION_OPTIONS).map(item).join('\n')}

${COMMANDS.map(section).join('\n\n')}`;
