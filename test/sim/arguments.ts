// What may stand on the simulator's command line, and its help. It starts nothing.
import { FOCUSES } from './focus.ts';
import type { Focus } from './focus.ts';
import { SEEDS_MAX } from './mutants-table.ts';
import { FAULT_KINDS, WORLD_KINDS } from './options.ts';
import type { FaultKind } from './options.ts';
import type { WorldWishes } from './worlds.ts';

export const HELP = `Simulated worlds of whole nodes: one seed, one world (test/sim/README.md).

usage: node test/sim/run.mjs [options]        or: npm run sim -- [options]

which worlds
  --seed N[,M…]      one world, or the first of --seeds; several: just these (default: a seed of now)
  --seeds K          so many worlds, seeds N … N + K − 1 (default 1)
  --minutes M        as many worlds as fit into so many real minutes
  --nodes 1|3|5|all  nodes of a world (default 1); all: of every size, by the seed
  --focus NAME       worlds made for what is rare: ${FOCUSES.map(({ name }) => name).join(', ')}
  --seconds S        simulated seconds with faults, instead of what the seed says
  --without a,b      leave these faults out
  --links            nodes talk over the connections that ship, with a bandwidth, instead of by single messages
  --upgrade          an old release founds the cluster, and restarts install newer ones; needs several --nodes
  --stalls           single disk operations take seconds; this combines with every kind of world below
  --operator         an operator grows, replaces, removes, restores and recovers nodes, instead of faults
  --partial          disks stall or fail, and paths between nodes break, for longer than a client waits
  --saturation       every node has a tiny write buffer, and is written to at full speed
  --journal          busy logs share the write journal, under crashes, failed syncs and corruption
  --damage           files of all nodes get flipped bits, zeroed and unreadable blocks, or are absent for a while
  --remedies         an operator applies a remedy after damage, and every feature is compared with an undamaged twin
  --groups           workers share a log, under faults
  --fair             tenants share a group with fairness, order by key or a limit per key, under faults
  --mix              all features together, with restores, takeovers, replaced logs and stalls
  --queues           messages of an SQS queue die and are moved back, under faults
  --schedules        apps schedule and cancel records, under faults
  --cron             crons run, under faults
  --keys             apps repeat appends with idempotency keys, under faults
  --key-index        apps read by key and append conditionally, under faults
  --key-streams      apps write, follow, close and delete streams under a key, under faults and trims
  --compaction       apps write, delete and read the keys of a compacted log, under faults
  --ordered          the same with Kafka's mark and Kafka's consumers, so that passes keep the order
  --mirrors          a gateway that mirrors a table, and a plain log or a topic, from a hub
  --takeover         a second site that takes over from a hub and hands back, with four shops
  --kafka-forward    an edge forwards a log to a model of Kafka, under faults of both
  --readers          a group, a position, a forward, a mirror and a Kafka group share a drop-read log
  --kafka            Kafka's producers and a consumer group use two logs, under faults
  --forwards         an edge delivers to a hub and to an HTTP endpoint, under faults
  --bucket           three machines start, pause and die on one bucket, which fails
  --rollouts         a supervisor runs five good or failed rollouts on one bucket, whose objects expire
what is told
  --coverage         fail if some event never happened in these worlds, such as an election or a repair
  --trace            the readable trace (long)
  --shrink           look for a shorter world with fewer faults that fails the same way
  --quiet            no line per world
planted bugs
  --mutant NAME      switch one on
  --mutants          look for each in the seed that test/planted/README.md names, then in up to ${SEEDS_MAX} seeds,
                     or in --seeds K; with --mutant a,b only for these
  --part I/N         with --mutants: look only for every N-th bug, starting with the I-th
  --renew-table      with --mutants: write the seeds that showed them into that table
how it is run
  --node PATH        on another Node
  --build-only       build, and run nothing
  --built            run what was built last
  --profile FOLDER   write a CPU profile there
  --help             this
`;

/** Said in one line, with exit code 2. */
export class UsageError extends Error {}

/** One of `count` parts of the planted bugs. `index` starts at 1. */
export interface Part {
  readonly index: number;
  readonly count: number;
}

export interface Arguments extends WorldWishes {
  /** The first one, when it is not a list. */
  seed: number;
  list: readonly number[];
  /** Worlds of all sizes. */
  allSizes: boolean;
  seeds: number;
  minutes: number;
  /** The run fails if some coverage mark is missing. */
  coverage: boolean;
  trace: boolean;
  shrink: boolean;
  quiet: boolean;
  /** '' = none; with `mutants` a list. */
  mutant: string;
  mutants: boolean;
  part: Part;
  renewTable: boolean;
  help: boolean;
}

const WITH_VALUE = new Set(['seed', 'seeds', 'minutes', 'nodes', 'seconds', 'without', 'mutant', 'focus', 'part']);
const ALONE = new Set([...WORLD_KINDS, 'links', 'upgrade', 'stalls', 'coverage', 'trace', 'shrink', 'quiet', 'mutants', 'renew-table', 'help']);

/** `planted` are the names of all planted bugs. Throws UsageError. */
export function parseArguments(words: readonly string[], planted: readonly string[]): Arguments {
  const values = collect(words);
  const text = (name: string): string => values.get(name) ?? '';
  const list = (text('seed') || String(Date.now() % 1_000_000_000)).split(',').map((word) => wholeNumber('seed', word));
  const nodes = values.get('nodes') ?? '1';
  if (!['1', '3', '5', 'all'].includes(nodes)) throw new UsageError(`--nodes wants 1, 3, 5 or all, not ${nodes}`);
  const without = names('without', text('without'), FAULT_KINDS) as FaultKind[];
  const mutants = names('mutant', text('mutant'), planted);
  if (mutants.length > 1 && !values.has('mutants')) throw new UsageError('--mutant wants one name unless --mutants is given, too');
  if (values.has('renew-table') && !values.has('mutants')) throw new UsageError('--renew-table goes with --mutants');
  const narrower = ['focus', 'mutants', ...WORLD_KINDS].find((name) => values.has(name));
  if (values.has('coverage') && narrower !== undefined) throw new UsageError(`--coverage does not go with --${narrower}`);
  const seconds = values.get('seconds');
  return {
    seed: list[0]!,
    list,
    seeds: values.has('seeds') ? wholeNumber('seeds', text('seeds'), 1) : values.has('mutants') ? SEEDS_MAX : 1,
    minutes: values.has('minutes') ? positive('minutes', text('minutes')) : 0,
    focus: focusOf(values),
    nodeCount: nodes === 'all' ? 1 : Number(nodes),
    allSizes: nodes === 'all',
    seconds: seconds === undefined ? undefined : positive('seconds', seconds),
    without,
    links: values.has('links'),
    upgrade: values.has('upgrade'),
    stalls: values.has('stalls'),
    coverage: values.has('coverage'),
    kind: WORLD_KINDS.find((kind) => values.has(kind)),
    trace: values.has('trace'),
    shrink: values.has('shrink'),
    quiet: values.has('quiet'),
    mutant: mutants.join(','),
    mutants: values.has('mutants'),
    part: partOf(values),
    renewTable: values.has('renew-table'),
    help: values.has('help'),
  };
}

function partOf(values: Map<string, string>): Part {
  const text = values.get('part');
  if (text === undefined) return { index: 1, count: 1 };
  if (!values.has('mutants')) throw new UsageError('--part requires --mutants');
  const match = /^(\d+)\/(\d+)$/.exec(text);
  const part = { index: Number(match?.[1]), count: Number(match?.[2]) };
  if (part.index >= 1 && part.index <= part.count) return part;
  throw new UsageError(`--part must be I/N, with I from 1 to N, not ${text}`);
}

function focusOf(values: Map<string, string>): Focus | undefined {
  const name = values.get('focus');
  if (name === undefined) return undefined;
  const excluded = ['nodes', 'seconds', 'without', ...WORLD_KINDS, 'shrink', 'mutants'];
  const other = excluded.find((option) => values.has(option));
  if (other !== undefined) throw new UsageError(`--focus does not go with --${other}`);
  const focus = FOCUSES.find((one) => one.name === name);
  if (focus === undefined) throw new UsageError(`--focus does not know ${name}`);
  return focus;
}

function collect(words: readonly string[]): Map<string, string> {
  const values = new Map<string, string>();
  for (let i = 0; i < words.length; i++) {
    const word = words[i]!;
    const name = word.startsWith('--') ? word.slice(2) : '';
    if (ALONE.has(name)) values.set(name, '');
    else if (!WITH_VALUE.has(name)) throw new UsageError(`${word} is no option; --help names all`);
    else {
      const value = words[++i];
      if (value === undefined || value === '' || value.startsWith('--')) throw new UsageError(`${word} wants a value`);
      values.set(name, value);
    }
  }
  return values;
}

function wholeNumber(name: string, text: string, min = 0): number {
  const value = /^\d+$/.test(text) ? Number(text) : NaN;
  if (!Number.isSafeInteger(value) || value < min) throw new UsageError(`--${name} wants a whole number${min > 0 ? ` from ${min}` : ''}, not ${text}`);
  return value;
}

function positive(name: string, text: string): number {
  const value = Number(text);
  if (!Number.isFinite(value) || value <= 0) throw new UsageError(`--${name} wants a number above 0, not ${text}`);
  return value;
}

function names(option: string, text: string, known: readonly string[]): string[] {
  const found = text === '' ? [] : text.split(',');
  for (const name of found) if (!known.includes(name)) throw new UsageError(`--${option} does not know ${name === '' ? 'an empty name' : name}`);
  return found;
}
