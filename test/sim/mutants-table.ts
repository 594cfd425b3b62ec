// The table of planted bugs in test/planted/README.md, read and written.
import type { Mutant } from './mutants.ts';

/** In so many seeds each has to be found. */
export const SEEDS_MAX = 200;

export interface TableRow {
  readonly name: string;
  readonly what: string;
  readonly nodes: number;
  readonly seed: number;
  /** The rule that was broken. */
  readonly rule: string;
}

const ROW = /^\| `([a-z0-9-]+)` \| (.+?) \| ([135]) \| (\d+) \| (.+) \|$/gm;

export function readTable(text: string): TableRow[] {
  return [...text.matchAll(ROW)].map(([, name, what, nodes, seed, rule]) => ({ name: name!, what: what!, nodes: Number(nodes), seed: Number(seed), rule: rule! }));
}

export function rowOf({ name, what, nodes }: Mutant, found: { seed: number; rule: string } | null): string {
  return `| \`${name}\` | ${what} | ${nodes} | ${found === null ? 'not found | |' : `${found.seed} | ${found.rule} |`}`;
}

/** The text with `row` in the place of the one that names the same bug, or else after the last row. */
export function renewRow(text: string, row: string): string {
  const name = row.slice(0, row.indexOf('`', 3) + 1);
  const lines = text.split('\n');
  const at = lines.findIndex((line) => line.startsWith(name));
  if (at >= 0) lines[at] = row;
  else lines.splice(lines.findLastIndex((line) => readTable(line).length > 0) + 1, 0, row);
  return lines.join('\n');
}
