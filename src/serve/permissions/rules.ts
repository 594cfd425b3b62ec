// The rules of a policy file: CSV lines `p, subject, object, action` and `g, user, group`, as Casbin writes them. Pure.
//
// Invariant: rules only allow. What no line allows is denied, so a line that is left out never opens anything.
import { csvRows, rowError } from '../../text/csv.ts';
import type { Row } from '../../text/csv.ts';
import { excerpt } from '../../text/lines.ts';
import { isNameRange } from '../../wire/layout.ts';
import type { Action } from './policy.ts';
import { StringTable } from './string-table.ts';

/** What a line can allow. */
const GRANTS = ['read', 'produce', 'consume', 'jobs', 'admin'] as const;
export type Grant = (typeof GRANTS)[number];

export interface Rule {
  /** Number of its line, from 1. */
  readonly line: number;
  readonly subject: string;
  /** The name of a log, or what names begin with. */
  readonly object: string;
  readonly isPrefix: boolean;
  readonly grant: Grant;
}

/** Lines `p` and `g` together. */
export const POLICY_LINES_MAX = 200_000;
/** Subjects whose rules are remembered, and rules that are remembered for all of them together. */
const KNOWN_MAX = 10_000;
const KNOWN_RULES_MAX = 100_000;

export class Rules {
  /** About the first line that is valid and probably not what was meant; '' = none. */
  readonly warning: string;
  /** Subject → its rules, as `packRule` writes them. */
  readonly #rules: StringTable;
  /** User or group → the groups that it is in. */
  readonly #groups: StringTable;
  readonly #known = new Map<string, readonly Rule[]>();
  #knownRules = 0;

  constructor(rules: StringTable, groups: StringTable, warning = '') {
    this.warning = warning;
    this.#rules = rules;
    this.#groups = groups;
  }

  get size(): number {
    return this.#rules.size;
  }

  /** The first line that allows `action`, or null. `log` is '' where all of the cluster is concerned. */
  find(subject: string, action: Action, log: string): Rule | null {
    // Whoever may do anything may learn of the cluster.
    return this.of(subject).find((rule) => grants(rule, action) && ((action === 'describe' && log === '') || covers(rule, log))) ?? null;
  }

  /** The rules of a subject and of its groups. */
  of(subject: string): readonly Rule[] {
    const known = this.#known.get(subject);
    if (known !== undefined) return known;
    // A set goes on with what is added to it meanwhile; groups that are in each other end there.
    const names = new Set([subject]);
    const found: Rule[] = [];
    for (const name of names) {
      for (const group of this.#groups.valuesOf(name)) names.add(group);
      for (const packed of this.#rules.valuesOf(name)) found.push(unpackRule(name, packed));
    }
    found.sort((a, b) => a.line - b.line);
    if (this.#known.size >= KNOWN_MAX || this.#knownRules + found.length > KNOWN_RULES_MAX) {
      this.#known.clear();
      this.#knownRules = 0;
    }
    this.#known.set(subject, found);
    this.#knownRules += found.length;
    return found;
  }
}

function packRule({ line, grant, isPrefix, object }: Rule): string {
  return `${line} ${GRANTS.indexOf(grant)} ${Number(isPrefix)} ${object}`;
}

function unpackRule(subject: string, packed: string): Rule {
  const [line, grantIndex, isPrefix, object] = packed.split(' ');
  const grant = GRANTS[Number(grantIndex)]!;
  return { line: Number(line), subject, object: object!, isPrefix: isPrefix === '1', grant };
}

/**
 * Any right to a log shows it; `admin` also creates, alters, trims and deletes it, and includes `jobs`. `consume`
 * includes `read`.
 */
function grants({ grant }: Rule, action: Action): boolean {
  if (action === 'read' && grant === 'consume') return true;
  if (action === 'jobs' && grant === 'admin') return true;
  return action === 'describe' || grant === (action === 'manage' ? 'admin' : action);
}

const covers = ({ object, isPrefix }: Rule, log: string): boolean => (isPrefix ? log.startsWith(object) : log === object);

/** What people and Casbin's adapters call the first column. */
const HEADER = /^(p_?type|(policy|rule|line)?[ _]?type|kind|p\/g)$/i;
const COMMENT_ADVICE = 'a comment needs a line of its own';

/** Throws RangeError that names the line and what is accepted. */
export function parseRules(text: string): Rules {
  const rules = new StringTable();
  const groups = new StringTable();
  let hasDoubtfulGroup = false;
  let warning = '';
  for (const row of rowsOf(text)) {
    const [kind, ...fields] = row.cells;
    try {
      if (rules.size + groups.size === POLICY_LINES_MAX) {
        throw new RangeError(`a policy has at most ${POLICY_LINES_MAX} lines; use groups and prefixes`);
      }
      if (kind === 'p' || kind === 'P') rules.add(fields[0] ?? '', packRule(parseRule(row.line, fields)));
      else if (kind === 'g' || kind === 'G') addMember(groups, fields);
      else throw new RangeError('it begins with neither p nor g; a title or comment begins with #');
    } catch (error) {
      throw rowError(row, (error as Error).message);
    }
    hasDoubtfulGroup ||= mayEndInComment(row);
    warning ||= warningOfStar(row);
  }
  if (hasDoubtfulGroup) checkDoubtfulGroups(text, (name) => rules.has(name) || groups.has(name));
  return new Rules(rules, groups, warning);
}

/** It is not refused, since a wildcard certificate has such a name. */
function warningOfStar({ line, cells: [, client = ''] }: Row): string {
  if (!client.includes('*')) return '';
  const problem = `"${excerpt(client)}" is no pattern, and matches only a client of exactly that name`;
  return `line ${line}: ${problem}; for several, make a group with g, USER, GROUP`;
}

function rowsOf(text: string): Iterable<Row> {
  return csvRows(text, ([first]) => HEADER.test(first!));
}

function mayEndInComment({ cells }: Row): boolean {
  return cells.length === 3 && /\s#(\D|$)/.test(cells[2]!);
}

/** `staff # since May` may be the name of a group, but only if some line is about that group. */
function checkDoubtfulGroups(text: string, isSubject: (name: string) => boolean): void {
  for (const row of rowsOf(text)) {
    if (!mayEndInComment(row) || isSubject(row.cells[2]!)) continue;
    throw rowError(row, `no line is about this group; ${COMMENT_ADVICE}`);
  }
}

function parseRule(line: number, fields: readonly string[]): Rule {
  const [subject, object, action] = fields;
  if (fields.slice(2).some((field) => field.includes('#'))) throw new RangeError(COMMENT_ADVICE);
  if (!subject || !object || !action || fields.length > 3) throw new RangeError('expected p, SUBJECT, LOG, ACTION');
  const grant = GRANTS.find((known) => known === action.toLowerCase());
  if (grant === undefined) {
    throw new RangeError(`"${excerpt(action)}" is no action; there are ${GRANTS.join(', ')}`);
  }
  if (subject === '*') throw new RangeError('a subject is one name; for several, make a group with g, USER, GROUP');
  const isPrefix = object.endsWith('*');
  const name = isPrefix ? object.slice(0, -1) : object;
  const bytes = Buffer.from(name);
  if (!(isPrefix && name === '') && !isNameRange(bytes, 0, bytes.length)) {
    throw new RangeError(`"${excerpt(object)}" is not the name of a log, nor a prefix followed by *`);
  }
  return { line, subject, object: name, isPrefix, grant };
}

function addMember(groups: StringTable, fields: readonly string[]): void {
  const [user, group] = fields;
  if (fields[2]?.startsWith('#')) throw new RangeError(COMMENT_ADVICE);
  if (!user || !group || fields.length > 2) throw new RangeError('expected g, USER, GROUP');
  groups.add(user, group);
}
