// Reads the requirements out of docs/protocol.md: every line `- [SL-AREA-n] …` with its level, its
// section and a hash of its text. Pure; the build runs it and embeds what it gives.
import { createHash } from 'node:crypto';

export interface Requirement {
  readonly id: string;
  readonly level: 'MUST' | 'MUST NOT' | 'SHOULD' | 'SHOULD NOT' | 'MAY';
  /** `9.2 Judging and order`. */
  readonly section: string;
  readonly text: string;
  readonly sha256: string;
  /** Against whom it is tested. */
  readonly binds: 'server' | 'client';
}

const LINE = /^- \[(SL-[A-Z]+-\d+)( client)?\] (.+)$/;
const LEVELS = /\b(MUST NOT|MUST|SHOULD NOT|SHOULD|MAY)\b/g;

/** @throws Error when an id comes twice, or a line has no level or several. */
export function parseRequirements(markdown: string): Requirement[] {
  const found: Requirement[] = [];
  const ids = new Set<string>();
  let section = '';
  for (const line of markdown.split('\n')) {
    const heading = /^#{2,3} (.+)$/.exec(line);
    if (heading) section = heading[1]!;
    const match = LINE.exec(line);
    if (match === null) {
      if (line.startsWith('- [SL-')) throw new Error(`this line begins like a requirement and is none: ${line}`);
      continue;
    }
    const [, id, suffix, text] = match as unknown as [string, string, string | undefined, string];
    if (ids.has(id)) throw new Error(`the requirement ${id} is there twice`);
    ids.add(id);
    const levels = [...text.matchAll(LEVELS)].map((hit) => hit[0]);
    if (levels.length !== 1) throw new Error(`${id} has ${levels.length} words of level, not one: ${text}`);
    const sha256 = createHash('sha256').update(text).digest('hex');
    const binds = suffix === undefined ? 'server' : 'client';
    found.push({ id, level: levels[0] as Requirement['level'], section, text, sha256, binds });
  }
  return found;
}

/** The areas of protocol version 1.0, and of the rules for client libraries. Any other area belongs to an extension. */
const BASE_AREAS = new Set([
  'PRE', 'TYPE', 'FRAME', 'HELLO', 'SESS', 'BATCH', 'REC', 'LOG', 'PROD', 'READ', 'ERR', 'LIMIT', 'CLUS',
  'IDEM', 'COND', 'FENCE', 'POS', 'SUB', 'DUR', 'TLS', 'AUTH', 'HTTP', 'PEER', 'CLIENT',
]);

export function isExtensionRule(id: string): boolean {
  return !BASE_AREAS.has(id.split('-')[1]!);
}

export function isMust(requirement: Requirement): boolean {
  return requirement.level.startsWith('MUST');
}
