// The values of one forward or push, read by their kind. Throws SettingError, with one line that repeats no value.
import { exactSize, parseSize } from '../../text/units.ts';
import { tryOr } from '../../wire/errors.ts';
import { FALSE_WORDS, SettingError, TRUE_WORDS } from '../config.ts';
import type { ForwardKey, GivenForward, Syntax } from './given.ts';
import { LOG_NAME } from './target.ts';

/** The readers return undefined for a setting that is not given, except `flag`, which returns false. */
export class Values {
  readonly given: GivenForward;
  readonly noun: Syntax['noun'];

  constructor(given: GivenForward, noun: Syntax['noun']) {
    this.given = given;
    this.noun = noun;
  }

  has(key: ForwardKey): boolean {
    return key in this.given.values;
  }

  fault(key: ForwardKey, message: string): SettingError {
    return new SettingError(`${this.given.values[key]?.source ?? this.given.source}: ${message}`);
  }

  /** `parse` returns undefined or throws RangeError for an invalid value. */
  read<T>(key: ForwardKey, expected: string, parse: (text: string) => T | undefined): T | undefined {
    const text = this.given.values[key]?.text;
    if (text === undefined) return undefined;
    const value = tryOr(() => parse(text), undefined, RangeError);
    if (value !== undefined) return value;
    throw this.fault(key, `${key} is not accepted; expected ${expected}`);
  }

  text(key: ForwardKey, expected: string, pattern: RegExp): string | undefined {
    return this.read(key, expected, (text) => (pattern.test(text) ? text : undefined));
  }

  log(key: ForwardKey): string | undefined {
    return this.text(key, 'the name of a log: 1 to 200 of the characters A-Z a-z 0-9 . _ -', LOG_NAME);
  }

  count(key: ForwardKey, max: number): number | undefined {
    const parse = (text: string): number | undefined => within(/^\d+$/.test(text) ? Number(text) : 0, 1, max);
    return this.read(key, `a whole number from 1 to ${max}`, parse);
  }

  size(key: ForwardKey, min: number, max = Number.MAX_SAFE_INTEGER): number | undefined {
    const range = max === Number.MAX_SAFE_INTEGER ? 'or more' : `to ${exactSize(max)}`;
    const expected = `a size with its unit, ${exactSize(min)} ${range}`;
    return this.read(key, expected, (text) => within(parseSize(text), min, max));
  }

  flag(key: ForwardKey): boolean {
    return TRUE_WORDS.includes(this.choice(key, 'true or false', [...TRUE_WORDS, ...FALSE_WORDS]) ?? '');
  }

  /** `parse` returns undefined for an item that is not accepted. */
  list<T>(key: ForwardKey, expected: string, parse: (item: string) => T | undefined): T[] | undefined {
    return this.read(key, expected, (text) => {
      const items = (text.match(/[^\s,]+/g) ?? []).map(parse);
      return items.includes(undefined) ? undefined : [...new Set(items as T[])];
    });
  }

  choice<T extends string>(key: ForwardKey, expected: string, choices: readonly T[]): T | undefined {
    return this.read(key, expected, (text) => choices.find((choice) => choice === text.toLowerCase()));
  }
}

export function within(value: number, min: number, max: number): number | undefined {
  return value >= min && value <= max ? value : undefined;
}
