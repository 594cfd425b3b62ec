// Reads what the manual claims for each interface. The claims decide which checks run.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const PAGE = 'docs/reference/capabilities.md';
const ADAPTERS = 'conformance/clients/adapters';

/** In the order of the table's columns. */
export const INTERFACES: readonly string[] = ['typescript', 'python', 'go', 'http'];

export interface Claim {
  readonly title: string;
  readonly applies: boolean;
  /** The calls that the table names. */
  readonly calls: readonly string[];
}

export function claimsFor(language: string): Claim[] {
  const sections = readFileSync(PAGE, 'utf8').split(/^## /m);
  const section = (heading: string): string => sections.find((text) => text.startsWith(heading)) ?? '';
  const [_header, ...rows] = section('Calls').match(/^\| .*/gm) ?? [];
  const table = rows.map((row) => {
    const [title, ...cells] = row.slice(2, -2).split(' | ');
    const cell = cells[INTERFACES.indexOf(language)]!;
    const calls = [...cell.matchAll(/`(.+?)`/g)].map((match) => match[1]!);
    return { title: title!, applies: cell !== 'no', calls };
  });
  const rules = [...section('Common rules').matchAll(/^\*\*(.+?)\.\*\*/gm)].map(([, title]) => ({
    title: title!,
    applies: language !== 'http' || !title!.startsWith('Libraries'),
    calls: [],
  }));
  return [...table, ...rules];
}

/** Returns the calls that do not occur in the source of the language's adapter. */
export function unusedCalls(language: string, calls: readonly string[]): string[] {
  const source = readdirSync(ADAPTERS, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.startsWith(language) && /\.(ts|py|go)$/.test(file))
    .map((file) => readFileSync(join(ADAPTERS, file), 'utf8'))
    .join('\n');
  return calls.filter((call) => !new RegExp(`\\b${call.replace(/\W/g, '\\$&')}\\b`).test(source));
}
