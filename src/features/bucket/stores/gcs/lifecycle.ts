// Reads the lifecycle rules in the metadata of a Google Cloud Storage bucket. Pure.
import { asObject, type JsonObject, parseJson } from '../http/errors.ts';
import { DAY_MS, type ExpiryRule } from '../http/expiry.ts';

/** Only a noncurrent version, or an object with a custom time, can meet these conditions. */
const UNMET_CONDITIONS = [
  'daysSinceNoncurrentTime',
  'noncurrentTimeBefore',
  'daysSinceCustomTime',
  'customTimeBefore',
];
/** sidelog's keys end with a number or a hexadecimal id, or with the state of a pool's marker. */
const OWN_SUFFIX = /^[\da-f-]*(\.?(left|parked))?$/;

export function parseRules(metadata: string, nowMs: number): ExpiryRule[] {
  return listOf(asObject(parseJson(metadata)?.lifecycle).rule).flatMap((rule) => {
    const { action, condition: given } = asObject(rule);
    const condition = asObject(given);
    const lifetimeMs = Number(condition.age) > 0 ? Number(condition.age) * DAY_MS : null;
    // Such a rule has already deleted all the objects that it will ever match.
    const isOver = Date.parse(String(condition.createdBefore)) + (lifetimeMs ?? 0) < nowMs;
    if (asObject(action).type !== 'Delete' || isOver || !matchesOwnObjects(condition)) return [];
    return alternatives(condition.matchesPrefix).map((prefix) => ({ name: '', prefix, lifetimeMs }));
  });
}

/** A storage class counts as matching, because another rule can move objects to that class. */
function matchesOwnObjects(condition: JsonObject): boolean {
  if (condition.isLive === false || Number(condition.numNewerVersions) > 0) return false;
  if (UNMET_CONDITIONS.some((name) => condition[name] !== undefined)) return false;
  return alternatives(condition.matchesSuffix).some((suffix) => OWN_SUFFIX.test(suffix));
}

/** A condition without values matches every key, as the empty text does. */
function alternatives(values: unknown): string[] {
  const texts = listOf(values).filter((value) => typeof value === 'string');
  return texts.length === 0 ? [''] : texts;
}

function listOf(value: unknown): unknown[] {
  return Array.isArray(value) ? value : [];
}
