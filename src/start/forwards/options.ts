// Checks the values of one forward, and the rules between them. Throws SettingError, with one line.
import { homedir } from 'node:os';
import { join } from 'node:path';
import {
  defaultDeadLetterLog,
  FORWARD_DEFAULTS,
  FORWARD_PARALLEL_MAX,
  type ForwardSettings,
} from '../../forward/settings.ts';
import { exactDuration, exactSize, isLoopback, parseDuration, parseSize } from '../../text/units.ts';
import { JOIN_FORMATS, type JoinFormat } from '../../upstream/http-body.ts';
import { FALSE_WORDS, SettingError, TRUE_WORDS } from '../config.ts';
import type { ForwardKey, GivenForward } from './given.ts';
import { LOG_NAME, parseTarget, type Target } from './target.ts';

const MIB = 1024 * 1024;
export const FORWARD_TIMEOUT_MS_DEFAULT = 30_000;
const TIMEOUT_MS_MAX = 600_000;
const JOIN_RECORDS_DEFAULT = 100;
const JOIN_RECORDS_MAX = 10_000;
const JOIN_SIZE_MAX = 16 * MIB;

const FILE_KEYS = [
  'tokenFile',
  'headersFile',
  'signingKeyFile',
  'tlsDir',
  'tlsCa',
  'tlsCert',
  'tlsKey',
] as const;
export type FileKey = (typeof FILE_KEYS)[number];
const TLS_KEYS = ['tlsDir', 'tlsCa', 'tlsCert', 'tlsKey', 'tlsServername'] as const;
const HTTP_KEYS = [
  'headersFile',
  'signingKeyFile',
  'contentType',
  'join',
  'joinRecords',
  'joinBytes',
] as const;

export interface ForwardOptions {
  readonly settings: ForwardSettings;
  /** Where its URL was given, with its name: the start of a message. */
  readonly source: string;
  readonly target: Target;
  readonly usesTls: boolean;
  readonly servername: string | undefined;
  readonly timeoutMs: number;
  readonly join: JoinFormat | null;
  readonly contentType: string | null;
  readonly files: Partial<Record<FileKey, string>>;
}

/** Reads the values of a forward by their kind. Each method returns undefined for one that is not given. */
class Values {
  readonly given: GivenForward;

  constructor(given: GivenForward) {
    this.given = given;
  }

  has(key: ForwardKey): boolean {
    return key in this.given.values;
  }

  fault(key: ForwardKey, message: string): SettingError {
    return new SettingError(`${this.given.values[key]?.source ?? this.given.source}: ${message}`);
  }

  /** `parse` returns undefined or throws for what is not accepted. */
  read<T>(key: ForwardKey, expected: string, parse: (text: string) => T | undefined): T | undefined {
    const text = this.given.values[key]?.text;
    if (text === undefined) return undefined;
    try {
      const value = parse(text);
      if (value !== undefined) return value;
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
    }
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

  choice<T extends string>(key: ForwardKey, expected: string, choices: readonly T[]): T | undefined {
    return this.read(key, expected, (text) => choices.find((choice) => choice === text.toLowerCase()));
  }
}

function within(value: number, min: number, max: number): number | undefined {
  return value >= min && value <= max ? value : undefined;
}

export function checkedForward(given: GivenForward): ForwardOptions {
  const values = new Values(given);
  const { name } = given;
  const target = targetOf(values);
  const format = values.choice('join', 'lines, array or concat', JOIN_FORMATS) ?? null;
  const settings: ForwardSettings = {
    name,
    log: values.log('log') ?? name,
    target: target.shown,
    deadLetterLog: values.log('deadLetterLog') ?? defaultDeadLetterLog(name),
    budgetBytes: values.size('budget', MIB) ?? FORWARD_DEFAULTS.budgetBytes,
    joinRecords:
      values.count('joinRecords', JOIN_RECORDS_MAX) ?? (format === null ? 1 : JOIN_RECORDS_DEFAULT),
    joinBytes: values.size('joinBytes', 1, JOIN_SIZE_MAX) ?? FORWARD_DEFAULTS.joinBytes,
    parallel: values.count('parallel', FORWARD_PARALLEL_MAX) ?? FORWARD_DEFAULTS.parallel,
  };
  checkTogether(values, target, settings);
  const duration = `a duration with its unit, 100ms to ${exactDuration(TIMEOUT_MS_MAX)}`;
  const timeoutMs = values.read('timeout', duration, (text) =>
    within(parseDuration(text), 100, TIMEOUT_MS_MAX),
  );
  const mediaType = /^[\w.+-]+\/[\w.+-]+( *;[\x20-\x7e]{1,200})?$/;
  return {
    settings,
    source: given.values.url!.source,
    target,
    usesTls: usesTls(values, target),
    servername: values.text('tlsServername', 'a host name', /^(?![\d.]+$)[\w.-]{1,253}$/),
    timeoutMs: timeoutMs ?? FORWARD_TIMEOUT_MS_DEFAULT,
    join: format,
    contentType: values.text('contentType', 'a media type, such as application/json', mediaType) ?? null,
    files: filesOf(values),
  };
}

function targetOf(values: Values): Target {
  const { name, values: given } = values.given;
  if (given.url === undefined)
    throw values.fault('url', `it has no url; set one, or add --forward ${name}=URL`);
  try {
    return parseTarget(given.url.text, name);
  } catch (error) {
    throw error instanceof RangeError ? values.fault('url', error.message) : error;
  }
}

function filesOf(values: Values): ForwardOptions['files'] {
  const files: ForwardOptions['files'] = {};
  for (const key of FILE_KEYS) {
    const path = values.text(key, 'a path', /^[^\p{Cc}]+$/u);
    if (path !== undefined) files[key] = path.startsWith('~/') ? join(homedir(), path.slice(2)) : path;
  }
  return files;
}

function checkTogether(values: Values, target: Target, settings: ForwardSettings): void {
  if (target.kind === 'sidelog') {
    const key = settings.parallel > 1 ? 'parallel' : HTTP_KEYS.find((each) => values.has(each));
    if (key !== undefined) throw values.fault(key, `${key} is for HTTP targets only; leave it out`);
  }
  const limit = settings.joinRecords > 1 ? 'joinRecords' : 'joinBytes';
  if (values.has(limit) && !values.has('join')) {
    throw values.fault(limit, `${limit} needs join, which says how: lines, array or concat`);
  }
  if (values.has('tlsCert') !== values.has('tlsKey')) {
    throw values.fault('url', 'tlsCert and tlsKey go together: give both or neither');
  }
  if (settings.deadLetterLog === settings.log) {
    throw values.fault('deadLetterLog', 'deadLetterLog is the log that is forwarded; choose another');
  }
}

/** Throws if plain text would go to another host without having been allowed. */
function usesTls(values: Values, target: Target): boolean {
  const word = values.choice('allowPlaintext', 'true or false', [...TRUE_WORDS, ...FALSE_WORDS]);
  const mayBePlain =
    TRUE_WORDS.includes(word ?? '') || target.addresses.every(({ host }) => isLoopback(host));
  const tlsKey = TLS_KEYS.find((key) => values.has(key));
  if (target.kind === 'sidelog') {
    if (tlsKey !== undefined || !mayBePlain) return true;
    if (values.has('tokenFile') && !target.addresses.every(({ host }) => isLoopback(host))) {
      throw values.fault(
        'tokenFile',
        'a token goes to another sidelog only over TLS; leave allowPlaintext out',
      );
    }
    return false;
  }
  if (target.url.protocol === 'https:') return true;
  if (tlsKey !== undefined) throw values.fault(tlsKey, `${tlsKey} needs a URL that begins with https://`);
  if (mayBePlain) return false;
  const allow = `--forward-option ${values.given.name}.allowPlaintext=true`;
  throw values.fault('url', `records would go to another host unencrypted; use https://, or add ${allow}`);
}
