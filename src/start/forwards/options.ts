// Validates the settings of one forward, individually and in combination. Throws SettingError with a one-line
// message.
import { homedir } from 'node:os';
import { join } from 'node:path';
import {
  defaultDeadLetterLog,
  FORWARD_DEFAULTS,
  FORWARD_PARALLEL_MAX,
  type ForwardSettings,
  type KafkaSettings,
  REFUSAL_POLICIES,
} from '../../features/forwards/settings.ts';
import { exactDuration, isLoopback, parseDuration } from '../../text/units.ts';
import { JOIN_FORMATS, type JoinFormat } from '../../features/forwards/targets/http-body.ts';
import type { SaslLogin } from '../../features/forwards/targets/kafka/sasl.ts';
import { canBeKept, SPOOL_STATUSES, type SpoolSettings } from '../../wire/forwards/spooled.ts';
import type { GivenForward, Syntax } from './given.ts';
import { type KeyWith, keysWith } from './keys.ts';
import { parseProxy } from '../../outbound/proxy.ts';
import { PROXY_FROM_ENVIRONMENT, PROXY_URL, type ProxySetting } from './proxy.ts';
import { parseTarget, type Target } from './target.ts';
import { Values, within } from './values.ts';

const MIB = 1024 * 1024;
const FORWARD_TIMEOUT_MS_DEFAULT = 30_000;
const TIMEOUT_MS_MAX = 600_000;
const JOIN_RECORDS_DEFAULT = 100;
const JOIN_RECORDS_MAX = 10_000;
const JOIN_SIZE_MAX = 16 * MIB;
const RATE_MIN = 0.001;
const RATE_MAX = 1_000_000;
const KEPT_HEADERS_MAX = 32;

export type FileKey = KeyWith<'file'>;
const FILE_KEYS = keysWith('file');
const TLS_KEYS = keysWith('tls');
const HTTP_KEYS = keysWith('httpOnly');
const KAFKA_KEYS = keysWith('kafkaOnly');
const SASL_KEYS = ['saslMechanism', 'saslUser', 'saslPasswordFile'] as const;
const SASL_MECHANISMS = ['plain', 'scram-sha-256', 'scram-sha-512'] as const;
const UNUSED_IF_LOCAL = [...TLS_KEYS, 'tokenFile', 'allowPlaintext', 'timeout', 'budget'] as const;

/** The settings that forwards and pushes share. */
export interface ConnectionOptions {
  readonly noun: Syntax['noun'];
  /**
   * The source of the forward's URL, followed by the forward's name. Used as the prefix of error messages.
   */
  readonly source: string;
  readonly usesTls: boolean;
  readonly servername: string | undefined;
  readonly contentType: string | null;
  readonly proxy: ProxySetting | undefined;
  /** True if unencrypted connections to other hosts are allowed. */
  readonly allowsPlaintext: boolean;
  readonly files: Partial<Record<FileKey, string>>;
}

export interface ForwardOptions extends ConnectionOptions {
  readonly settings: ForwardSettings;
  readonly target: Target;
  readonly timeoutMs: number;
  readonly join: JoinFormat | null;
  /** The password is in `files`. */
  readonly sasl: Omit<SaslLogin, 'password'> | null;
  /** True if batches for Kafka are compressed with gzip. */
  readonly isCompressed: boolean;
}

export function checkedForward(given: GivenForward): ForwardOptions {
  const values = new Values(given, 'forward');
  const { name } = given;
  const target = targetOf(values);
  const format = values.choice('join', 'lines, array or concat', JOIN_FORMATS) ?? null;
  const duration = `a duration with its unit, 100ms to ${exactDuration(TIMEOUT_MS_MAX)}`;
  const timeoutMs =
    values.read('timeout', duration, (text) => within(parseDuration(text), 100, TIMEOUT_MS_MAX)) ??
    FORWARD_TIMEOUT_MS_DEFAULT;
  const settings: ForwardSettings = {
    name,
    log: values.log('log') ?? name,
    target: target.shown,
    ...('log' in target && { targetLog: target.log, isLocal: target.kind === 'local' }),
    ...(target.kind === 'kafka' && { kafka: kafkaSettingsOf(values, timeoutMs) }),
    deadLetterLog: values.log('deadLetterLog') ?? defaultDeadLetterLog(name),
    budgetBytes: values.size('budget', MIB) ?? FORWARD_DEFAULTS.budgetBytes,
    ...(values.has('budget') && { isBudgetGiven: true }),
    joinRecords:
      values.count('joinRecords', JOIN_RECORDS_MAX) ?? (format === null ? 1 : JOIN_RECORDS_DEFAULT),
    joinBytes: values.size('joinBytes', 1, JOIN_SIZE_MAX) ?? FORWARD_DEFAULTS.joinBytes,
    parallel: values.count('parallel', FORWARD_PARALLEL_MAX) ?? FORWARD_DEFAULTS.parallel,
    ...rulesOfSending(values),
    ...whatIsSent(values),
  };
  checkTogether(values, target, settings);
  return {
    ...checkedConnection(values, target),
    settings,
    target,
    timeoutMs,
    join: format,
    sasl: saslOf(values),
    isCompressed: values.choice('compression', 'none or gzip', ['none', 'gzip']) === 'gzip',
  };
}

function kafkaSettingsOf(values: Values, timeoutMs: number): KafkaSettings {
  const partitioners = "murmur2, as in Java's client, or crc32, as in librdkafka";
  return {
    partitioner: values.choice('partitioner', partitioners, ['murmur2', 'crc32']) ?? 'murmur2',
    isIdempotent: !values.has('idempotence') || values.flag('idempotence'),
    keepsTimes: values.flag('keepTimes'),
    timeoutMs,
  };
}

function saslOf(values: Values): ForwardOptions['sasl'] {
  const given = SASL_KEYS.find((key) => values.has(key));
  if (given === undefined) return null;
  const mechanisms = 'plain, scram-sha-256 or scram-sha-512';
  if (!SASL_KEYS.every((key) => values.has(key)))
    throw values.fault(
      given,
      `saslMechanism (${mechanisms}), saslUser and saslPasswordFile must be set together`,
    );
  return {
    mechanism: values.choice('saslMechanism', mechanisms, SASL_MECHANISMS)!,
    user: values.text('saslUser', 'a user name', /^[^\p{Cc}]{1,1000}$/u)!,
  };
}

export function checkedConnection(values: Values, target: Target): ConnectionOptions {
  if (values.has('tlsCert') !== values.has('tlsKey')) {
    throw values.fault('url', 'tlsCert and tlsKey must be set together');
  }
  const mediaType = /^[\w.+-]+\/[\w.+-]+( *;[\x20-\x7e]{1,200})?$/;
  return {
    noun: values.noun,
    source: values.given.values.url!.source,
    usesTls: usesTls(values, target),
    servername: values.text('tlsServername', 'a host name', /^(?![\d.]+$)[\w.-]{1,253}$/),
    contentType: values.text('contentType', 'a media type, such as application/json', mediaType) ?? null,
    proxy: values.read('proxy', `env, or ${PROXY_URL}`, (text) =>
      text === PROXY_FROM_ENVIRONMENT ? text : parseProxy(text),
    ),
    allowsPlaintext: values.flag('allowPlaintext'),
    files: filesOf(values),
  };
}

function rulesOfSending(values: Values): Pick<ForwardSettings, 'rate' | 'deadStatuses' | 'onRefusals'> {
  return {
    rate: values.read('rate', `requests a second, from ${RATE_MIN} to ${RATE_MAX}`, (text) =>
      within(/^\d*\.?\d+$/.test(text) ? Number(text) : 0, RATE_MIN, RATE_MAX),
    ),
    deadStatuses: values.list('deadStatuses', 'statuses from 400 to 599, such as 400,409,413,422', (item) =>
      /^[45]\d\d$/.test(item) ? Number(item) : undefined,
    ),
    onRefusals: values.choice('onRefusals', REFUSAL_POLICIES.join(' or '), REFUSAL_POLICIES),
  };
}

function whatIsSent(values: Values): Pick<ForwardSettings, 'spool' | 'stamps'> {
  const spool: SpoolSettings = {
    status: values.read('spoolStatus', `one of ${SPOOL_STATUSES.join(', ')}`, (text) =>
      SPOOL_STATUSES.find((status) => String(status) === text),
    ),
    allowsPut: values.flag('allowPut'),
    keptHeaders: keptHeadersOf(values),
  };
  return { spool, stamps: values.flag('stamp') };
}

export function keptHeadersOf(values: Values): string[] {
  const expected = 'names of headers, such as X-Hub-Signature-256,X-GitHub-*';
  const parse = (item: string): string | undefined =>
    /^[\w.-]{1,100}\*?$/.test(item) ? item.toLowerCase() : undefined;
  const names = values.list('keepHeaders', expected, parse) ?? [];
  if (names.length > KEPT_HEADERS_MAX) {
    throw values.fault(
      'keepHeaders',
      `keepHeaders has more than ${KEPT_HEADERS_MAX} names; use a * at the end`,
    );
  }
  const never = names.find((name) => !name.endsWith('*') && !canBeKept(name));
  if (never === undefined) return names;
  throw values.fault('keepHeaders', `the header ${never} is never kept; put credentials in headersFile`);
}

export function targetOf(values: Values): Target {
  const { name, values: given } = values.given;
  if (given.url === undefined)
    throw values.fault('url', `it has no url; set one, or add --${values.noun} ${name}=URL`);
  try {
    return parseTarget(given.url.text, name);
  } catch (error) {
    throw error instanceof RangeError ? values.fault('url', error.message) : error;
  }
}

function filesOf(values: Values): ConnectionOptions['files'] {
  const files: ConnectionOptions['files'] = {};
  for (const key of FILE_KEYS) {
    const path = values.text(key, 'a path', /^[^\p{Cc}]+$/u);
    if (path !== undefined) files[key] = path.startsWith('~/') ? join(homedir(), path.slice(2)) : path;
  }
  return files;
}

function checkTogether(values: Values, target: Target, settings: ForwardSettings): void {
  if (target.kind === 'local') {
    const key = UNUSED_IF_LOCAL.find((each) => values.has(each));
    if (key !== undefined) throw values.fault(key, `${key} does not apply to a local target; leave it out`);
  }
  if (target.kind !== 'http') {
    const key = settings.parallel > 1 ? 'parallel' : HTTP_KEYS.find((each) => values.has(each));
    if (key !== undefined) throw values.fault(key, `${key} is for HTTP targets only; leave it out`);
  }
  if (target.kind !== 'kafka') {
    const key = KAFKA_KEYS.find((each) => values.has(each));
    if (key !== undefined) throw values.fault(key, `${key} is for Kafka targets only; leave it out`);
  } else if (values.has('tokenFile')) {
    throw values.fault(
      'tokenFile',
      'Kafka accepts no token; set saslMechanism, saslUser and saslPasswordFile',
    );
  }
  const limit = settings.joinRecords > 1 ? 'joinRecords' : 'joinBytes';
  if (values.has(limit) && !values.has('join')) {
    throw values.fault(limit, `${limit} needs join, which must be lines, array or concat`);
  }
  if (settings.deadLetterLog === settings.log) {
    throw values.fault('deadLetterLog', 'deadLetterLog is the log that is forwarded; choose another');
  }
}

/**
 * True if the forward connects over TLS. Throws if it would send plaintext to another host without
 * `allowPlaintext`.
 */
function usesTls(values: Values, target: Target): boolean {
  const mayBePlain = values.flag('allowPlaintext') || target.addresses.every(({ host }) => isLoopback(host));
  const tlsKey = TLS_KEYS.find((key) => values.has(key));
  if (target.kind !== 'http') {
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
  const allow = `--${values.noun}-option ${values.given.name}.allowPlaintext=true`;
  throw values.fault('url', `records would go to another host unencrypted; use https://, or add ${allow}`);
}
