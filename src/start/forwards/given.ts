// Collects what flags, environment and the settings file say about each forward. They merge by name, so the
// file can hold the rest of a forward whose URL is a flag. options.ts checks the values.
//
// Invariant: no message repeats a value, since a URL may hold a password or a key.
import { didYouMean } from '../../text/nearest.ts';
import { Mapping } from '../../text/mapping.ts';

export const FORWARD_KEYS = [
  'url',
  'log',
  'budget',
  'deadLetterLog',
  'timeout',
  'allowPlaintext',
  'tokenFile',
  'tlsDir',
  'tlsCa',
  'tlsCert',
  'tlsKey',
  'tlsServername',
  'headersFile',
  'signingKeyFile',
  'contentType',
  'join',
  'joinRecords',
  'joinBytes',
  'parallel',
  'rate',
  'deadStatuses',
  'onRefusals',
  'proxy',
  'keepHeaders',
  'allowPut',
  'spoolStatus',
  'stamp',
] as const;
export type ForwardKey = (typeof FORWARD_KEYS)[number];

/** A file may give these as lists. Elsewhere commas stand between their items. */
const LIST_KEYS: readonly ForwardKey[] = ['deadStatuses', 'keepHeaders'];

export const FORWARDS_MAX = 256;
/** Leaves room in a log's name for `.dead`. */
export const FORWARD_NAME_SIZE_MAX = 100;

const VALUE_SIZE_MAX = 16 * 1024;
const NAME = new RegExp(`^[\\w-][\\w.-]{0,${FORWARD_NAME_SIZE_MAX - 1}}$`);
const NAME_RULE = `1 to ${FORWARD_NAME_SIZE_MAX} of the characters A-Z a-z 0-9 . _ - and no dot in front`;
const EXAMPLE = 'NAME=URL, such as otel=https://otlp.example or orders=sidelog://hub.example:8400/orders';

/** A value, and where it was given: for messages. */
export interface GivenValue {
  readonly text: string;
  readonly source: string;
}

export interface GivenForward {
  readonly name: string;
  /** Where it was first named. */
  readonly source: string;
  readonly values: Partial<Record<ForwardKey, GivenValue>>;
}

export interface GivenSource {
  readonly raw: unknown;
  readonly source: string;
}

/** Later ones override earlier ones, value by value. Throws RangeError with a whole message. */
export function mergedForwards(given: readonly GivenForward[]): GivenForward[] {
  const merged = new Map<string, GivenForward>();
  for (const { name, source, values } of given) {
    const former = merged.get(name);
    merged.set(name, { name, source: former?.source ?? source, values: { ...former?.values, ...values } });
    if (merged.size > FORWARDS_MAX) throw new RangeError(`${source}: at most ${FORWARDS_MAX} forwards`);
  }
  return [...merged.values()];
}

/** `NAME=URL` texts, a mapping by name, or a list of mappings with a `name`. Throws RangeError. */
export function forwardsIn({ raw, source }: GivenSource): GivenForward[] {
  const byName = membersOf(raw, source);
  const forwards =
    byName?.map((member) => forwardOf(member.key, member.raw, member.source)) ??
    [raw].flat().flatMap((item) => forwardsOfItem(item, source));
  const seen = new Set<string>();
  for (const { name, source: where } of forwards) {
    const advice = 'to send one log to two targets, give each forward its own name and the same log';
    if (seen.has(name)) throw new RangeError(`${where}: forward ${name} is there twice; ${advice}`);
    seen.add(name);
  }
  return forwards;
}

/** `NAME.KEY=VALUE` texts. Throws RangeError. */
export function optionsIn({ raw, source }: GivenSource): GivenForward[] {
  const items = [raw].flat().flatMap((item) => textOf(item, source).split(/[,\n]\s*(?=[\w.-]+\.[\w-]+=)/));
  return items.map((item) => {
    const match = /^([\w.-]+)\.([\w-]+)=(.*)$/.exec(item.trim());
    if (match === null) throw new RangeError(`${source}: expected NAME.KEY=VALUE, such as otel.parallel=4`);
    return forwardOf(match[1]!, { [match[2]!]: match[3] }, source);
  });
}

function forwardsOfItem(item: unknown, source: string): GivenForward[] {
  const members = membersOf(item, source);
  if (members === null) return pairsOf(textOf(item, source)).map((pair) => forwardOfPair(pair, source));
  const name = members.find(({ key }) => key === 'name');
  if (name !== undefined) {
    const others = members.filter((member) => member !== name);
    return [forwardOfMembers(textOf(name.raw, name.source), others, name.source)];
  }
  const [first] = members;
  if (members.length === 1 && first!.key !== 'url') return [forwardOf(first!.key, first!.raw, first!.source)];
  throw new RangeError(`${first?.source ?? source}: a forward in a list needs a name`);
}

/** Commas also stand inside a URL: between the hosts of a cluster, and in a query. */
function pairsOf(text: string): string[] {
  const pairs: string[] = [];
  const pieces = text.replace(/^[\s,]+|[\s,]+$/g, '').split(/([\s,]+)/);
  for (let i = 0; i < pieces.length; i += 2) {
    const piece = pieces[i]!;
    const last = pairs.at(-1);
    const begins = last?.includes('?') ? /^[\w.-]+=\w+:\/\// : /^[\w.-]+=/;
    if (last === undefined || begins.test(piece)) pairs.push(piece);
    else pairs[pairs.length - 1] = last + pieces[i - 1] + piece;
  }
  return pairs.filter((pair) => pair !== '');
}

function forwardOfPair(pair: string, source: string): GivenForward {
  const match = /^([^=:/?]*?)\s*=\s*(.*)$/s.exec(pair);
  if (match === null) throw new RangeError(`${source}: expected ${EXAMPLE}`);
  return forwardOf(match[1]!, match[2], source);
}

function forwardOf(name: string, raw: unknown, source: string): GivenForward {
  if (name === 'url') {
    throw new RangeError(
      `${source}: url belongs below the name of a forward, as in forward: {otel: {url: …}}`,
    );
  }
  return forwardOfMembers(name, membersOf(raw, source) ?? [{ key: 'url', raw, source }], source);
}

function forwardOfMembers(name: string, members: readonly Member[], source: string): GivenForward {
  if (!NAME.test(name)) throw new RangeError(`${source}: the name of a forward has ${NAME_RULE}`);
  const values: GivenForward['values'] = {};
  for (const member of members) {
    const where = `${member.source}: forward ${name}`;
    const key = keyOf(member.key, where);
    if (key in values) throw new RangeError(`${where}: ${key} is there twice`);
    if (member.raw == null) continue;
    const items = LIST_KEYS.includes(key) ? [member.raw].flat() : [member.raw];
    values[key] = {
      text: items.map((item) => textOf(item, `${where}: ${key}`).trim()).join(),
      source: where,
    };
  }
  return { name, source: `${source}: forward ${name}`, values };
}

/** Secrets have no place in the settings themselves. */
const KEY_OF_FILE: ReadonlyMap<string, ForwardKey> = new Map([
  ['token', 'tokenFile'],
  ['headers', 'headersFile'],
  ['signingkey', 'signingKeyFile'],
  ['secret', 'signingKeyFile'],
]);

function keyOf(written: string, where: string): ForwardKey {
  const bare = written.replace(/[-_]/g, '').toLowerCase();
  const key = FORWARD_KEYS.find((known) => known.toLowerCase() === bare);
  if (key !== undefined) return key;
  const file = KEY_OF_FILE.get(bare);
  if (file !== undefined) throw new RangeError(`${where}: put the ${written} into a file, and set ${file}`);
  const shown = /^[\w-]{1,30}$/.test(written) ? written : '…';
  const advice = didYouMean(shown, [...FORWARD_KEYS]) || `; a forward has ${FORWARD_KEYS.join(', ')}`;
  throw new RangeError(`${where}: unknown setting "${shown}"${advice}`);
}

interface Member extends GivenSource {
  readonly key: string;
}

/** Of a file's mapping or a program's object; null for anything else. */
function membersOf(raw: unknown, source: string): Member[] | null {
  if (raw instanceof Mapping) {
    const file = source.replace(/: line \d+(?!.*: line \d).*$/, '');
    return raw.entries.map(({ line, key, value }) => ({ key, raw: value, source: `${file}: line ${line}` }));
  }
  if (typeof raw !== 'object' || raw === null || Array.isArray(raw) || raw instanceof URL) return null;
  return Object.entries(raw).map(([key, value]) => ({ key, raw: value, source }));
}

function textOf(raw: unknown, source: string): string {
  const isPlain = ['string', 'number', 'boolean'].includes(typeof raw) || raw instanceof URL;
  if (!isPlain) throw new RangeError(`${source}: expected one plain value`);
  const text = String(raw);
  if (text.length <= VALUE_SIZE_MAX) return text;
  throw new RangeError(`${source}: a value has more than ${VALUE_SIZE_MAX} characters`);
}
