// The build's check of the suite against the norm. Pure: gets the text and the lock, gives back what
// is wrong. `build.mjs` bundles and calls it.
import { allCases } from './cases/all.ts';
import { clientCases } from './clients/cases/all.ts';
import { isExtensionRule, isMust, parseRequirements } from './requirements.ts';
import type { Requirement } from './requirements.ts';
import waivers from './waivers.json';

const EVERY_CASE = [...allCases, ...clientCases];
const WAIVERS_MAX_SHARE = 0.03;

export interface Audit {
  readonly requirements: Requirement[];
  readonly problems: string[];
  readonly lock: Record<string, string>;
  readonly summary: string;
}

/** @param lock requirement id → hash of the text that its cases were written for. */
export function audit(markdown: string, lock: Readonly<Record<string, string>>, accept: boolean): Audit {
  const requirements = parseRequirements(markdown);
  const byId = new Map(requirements.map((entry) => [entry.id, entry]));
  const problems: string[] = [];
  const ids = new Set<string>();
  const covered = new Set<string>();
  for (const it of EVERY_CASE) {
    const binds = 'kills' in it ? 'server' : 'client';
    for (const id of [it.id, ...('was' in it && it.was ? [it.was] : [])]) {
      if (ids.has(id)) problems.push(`the case ${id} is there twice`);
      ids.add(id);
    }
    for (const id of it.reqs) {
      covered.add(id);
      if (!byId.has(id)) problems.push(`the case ${it.id} names ${id}, which the specification does not have`);
      else if (byId.get(id)!.binds !== binds) problems.push(`the case ${it.id} names ${id}, which binds no ${binds}`);
    }
  }
  for (const { id, kills } of allCases) {
    if (kills.length === 0) problems.push(`the case ${id} names no mutant that it must catch`);
  }
  const musts = requirements.filter(isMust);
  const waived = Object.keys(waivers);
  for (const id of waived) {
    if (!byId.has(id)) problems.push(`the waiver ${id} is of no requirement`);
    else if (covered.has(id)) problems.push(`${id} is waived and has a case: the waiver can go`);
  }
  problems.push(...uncovered(requirements, covered, waived));
  if (waived.length > musts.length * WAIVERS_MAX_SHARE) problems.push(`${waived.length} of ${musts.length} MUSTs are waived, more than 3 %`);
  const now = Object.fromEntries(requirements.map(({ id, sha256 }) => [id, sha256.slice(0, 16)]));
  if (!accept) problems.push(...changes(now, lock));
  const cases = `${allCases.length} cases for servers and ${clientCases.length} for clients`;
  const done = musts.filter(({ id }) => covered.has(id)).length;
  return {
    requirements, problems, lock: now,
    summary: `${cases}, ${done} of ${musts.length} MUSTs covered, ${waived.length} waived`,
  };
}

/** Every MUST needs a case or a waiver. In an extension a SHOULD does too, and a rule for servers cannot be waived. */
export function uncovered(requirements: readonly Requirement[], covered: ReadonlySet<string>, waived: readonly string[]): string[] {
  return requirements.flatMap((requirement) => {
    const { id, text, level, binds } = requirement;
    const needsCase = isExtensionRule(id) ? level !== 'MAY' : isMust(requirement);
    if (!needsCase || covered.has(id)) return [];
    if (isExtensionRule(id) && binds === 'server') return [`an extension's rule must have a case: [${id}] ${text}`];
    return waived.includes(id) ? [] : [`no case and no waiver: [${id}] ${text}`];
  });
}

function changes(now: Readonly<Record<string, string>>, lock: Readonly<Record<string, string>>): string[] {
  const out: string[] = [];
  for (const [id, hash] of Object.entries(now)) {
    if (lock[id] === hash) continue;
    const cases = EVERY_CASE.filter((it) => it.reqs.includes(id)).map((it) => it.id).join(', ') || 'no case';
    out.push(`${id} ${lock[id] === undefined ? 'is new' : 'has another text'}: look at ${cases}, then node conformance/build.mjs --accept`);
  }
  for (const id of Object.keys(lock)) if (now[id] === undefined) out.push(`${id} is gone: ids are never reused; look for its cases, then node conformance/build.mjs --accept`);
  return out;
}
