// All commands, in the order of the help. A command's files are loaded when it is asked for.
import { nearest } from '../text/nearest.ts';
import type { Command } from './command.ts';

type Load = () => Promise<Command | readonly Command[]>;

/** By their heading in the help, and then by the words with which their names begin. */
const TABLE: Readonly<Record<string, Readonly<Record<string, Load>>>> = {
  start: {
    serve: async () => (await import('./serve/serve.ts')).serveCommand,
    run: async () => (await import('./run/run.ts')).runCommand,
    playground: async () => (await import('./cluster/playground.ts')).playgroundCommand,
    completion: async () => (await import('./completion.ts')).completionCommand(allCommands),
  },
  'append and read': {
    produce: async () => (await import('./produce/produce.ts')).produceCommand,
    consume: async () => (await import('./consume/consume.ts')).consumeCommand,
  },
  'logs and positions': {
    log: async () => (await import('./log/log.ts')).logCommands,
    position: async () => (await import('./positions/position.ts')).positionCommands,
    schedule: async () => (await import('./schedules/commands.ts')).scheduleCommands,
    cron: async () => (await import('./cron/commands.ts')).cronCommands,
  },
  'job queues': {
    work: async () => (await import('./groups/work.ts')).workCommand,
    'group job': async () => (await import('./groups/group.ts')).groupCommands,
  },
  forwards: {
    forward: async () => (await import('./forwards/commands.ts')).forwardCommands,
    sender: async () => (await import('./senders/commands.ts')).senderCommands,
  },
  'a running server': {
    status: async () => (await import('./status.ts')).statusCommand,
    connections: async () => (await import('./connections.ts')).connectionsCommand,
    ready: async () => (await import('./ready.ts')).readyCommand,
    'log-level': async () => (await import('./level.ts')).levelCommand,
    upgrade: async () => (await import('./cluster/upgrade.ts')).finalizeUpgradeCommand,
    bench: async () => (await import('./bench/command.ts')).benchCommand,
  },
  'a cluster': {
    'cluster members keyring': async () => (await import('./cluster/cluster.ts')).clusterCommands,
  },
  security: {
    certs: async () => (await import('./certs/certs.ts')).certsCommands,
    token: async () => (await import('./token.ts')).tokenCommands,
    link: async () => (await import('./link.ts')).linkCommand,
    policy: async () => (await import('./policy.ts')).policyCommand,
  },
  'a data directory': {
    verify: async () => (await import('./offline/verify.ts')).verifyCommand,
    'backup restore': async () => (await import('./offline/backup.ts')).backupCommands,
    recover: async () => (await import('./offline/recover.ts')).recoverCommand,
    dump: async () => (await import('./offline/dump.ts')).dumpCommand,
  },
  'a bucket': {
    bucket: async () => (await import('./bucket/commands.ts')).bucketCommands,
  },
};

/** The commands on the first help screen. */
export const COMMON_COMMANDS: readonly string[] = [
  'serve', 'run', 'status', 'produce', 'consume', 'log create', 'log list',
  'group create', 'work', 'group show', 'job list', 'cluster status',
];

const SHOW_VERBS = ['show', 'describe'];
/** These commands also display one object, but their names use another verb. */
const OTHER_SHOW_COMMANDS = ['position get', 'cluster status'];

/** Returns a command's name and its aliases. */
export function spellingsOf({ name }: Command): string[] {
  const [noun, verb = ''] = name.split(' ');
  if (!SHOW_VERBS.includes(verb) && !OTHER_SHOW_COMMANDS.includes(name)) return [name];
  return [...new Set([verb, ...SHOW_VERBS])].map((word) => `${noun} ${word}`);
}

/** True if `words` runs the command. */
export function isNamed(command: Command, words: string): boolean {
  return spellingsOf(command).includes(words);
}

async function loadAll(loads: readonly Load[]): Promise<Command[]> {
  return (await Promise.all(loads.map((load) => load()))).flat();
}

/** The commands whose name begins with this word: `serve`, or `log create`, `log list`, … */
export async function commandsOf(word: string): Promise<Command[]> {
  const rows = Object.values(TABLE).flatMap((section) => Object.entries(section));
  const loads = rows.filter(([words]) => words.split(' ').includes(word)).map(([, load]) => load);
  return (await loadAll(loads)).filter(({ name }) => name.split(' ')[0] === word);
}

export function allCommands(): Promise<Command[]> {
  return loadAll(Object.values(TABLE).flatMap((section) => Object.values(section)));
}

/** All commands under the headings of the help. */
export function helpSections(): Promise<{ heading: string; commands: Command[] }[]> {
  return Promise.all(
    Object.entries(TABLE).map(async ([heading, rows]) => ({ heading, commands: await loadAll(Object.values(rows)) })),
  );
}

/** The command that was probably meant: its words are mistyped, in the wrong order, or only the second was given. */
export function intendedCommand(commands: readonly Command[], [one = '', two = '']: readonly string[]): string | null {
  const names = commands.flatMap(spellingsOf).map((name) => name.split(' '));
  if (nearest(two, ['level']) !== null && one.startsWith('log')) return 'log-level';
  if (one === 'cluster' && two === 'upgrade') return 'upgrade finalize';
  const first = nearest(one, [...new Set(names.map(([word]) => word!))]);
  if (first === null) {
    const swapped = names.find(([group, verb]) => verb === one && group === two) ?? names.find(([, verb]) => verb === one);
    return swapped?.join(' ') ?? null;
  }
  const second = nearest(two, names.filter(([word]) => word === first).flatMap(([, word]) => word ?? []));
  if (second !== null) return `${first} ${second}`;
  return first === one ? null : first;
}
