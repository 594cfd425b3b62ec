// Parses the URL of a forward. No error message includes the URL, because it may contain a password or a key.
import { isIP } from 'node:net';
import { type Address, formatAddress } from '../../text/units.ts';
import { hostOf, portOf } from '../../outbound/dial.ts';

const SIDELOG_PORT = 8400;
const KAFKA_PORT = 9092;
const KAFKA_FORM = 'kafka://HOST:PORT[,HOST:PORT]/TOPIC';
const SIDELOG_FORM = 'sidelog://HOST:PORT[,HOST:PORT]/LOG';
const TOPIC_NAME = /^(?!\.\.?$)[\w.-]{1,249}$/;
const SCHEMES = 'a URL that begins with https://, http://, kafka:// or sidelog://, or local://LOG';
const HOST_NAME = /^[a-z0-9_]([a-z0-9_.-]{0,252})$/i;
export const LOG_NAME = /^[\w-][\w.-]{0,199}$/;

interface Common {
  readonly addresses: readonly Address[];
  /** The target as shown in status output, without any secrets. */
  readonly shown: string;
}

export type HttpTarget = Common & { readonly kind: 'http'; readonly url: URL };
export type KafkaTarget = Common & { readonly kind: 'kafka'; readonly topic: string };
/** A `local` target is a log of this server or cluster, and has no addresses. */
export type Target =
  HttpTarget | KafkaTarget | (Common & { readonly kind: 'sidelog' | 'local'; readonly log: string });

/** `name` is the default log or topic for a URL without one. Throws RangeError. */
export function parseTarget(text: string, name: string): Target {
  const match = /^([a-z]+):\/\/(.*)$/is.exec(text);
  const scheme = match?.[1]?.toLowerCase() ?? '';
  if (match === null || !['https', 'http', 'sidelog', 'kafka', 'local'].includes(scheme)) {
    throw new RangeError(`the target is not accepted; expected ${SCHEMES}`);
  }
  const rest = match[2]!;
  if (/\$\{|^\$\w/.test(rest)) throw new RangeError('the URL has a variable, and variables are not expanded');
  if (/[\s\\\p{Cc}\p{Cf}]/u.test(rest)) {
    throw new RangeError('the URL has a space, a backslash or an invisible character; percent-encode it');
  }
  if (rest.includes('#')) throw new RangeError('the URL has a #; write it as %23');
  if (scheme === 'local') return localTarget(rest);
  if (scheme === 'kafka') return kafkaTarget(rest, name);
  return scheme === 'sidelog' ? sidelogTarget(rest, name) : httpTarget(text, rest);
}

function httpTarget(text: string, rest: string): Target {
  // With a slash in the password, the user name would be parsed as the host and then displayed.
  if (/^[^/@]*:\d*[/?].*@/.test(rest) && !/^(localhost|[^/@]*[.\]][^/@]*):/.test(rest)) {
    throw new RangeError('the URL is ambiguous; write / and ? in a password as %2F and %3F, other @ as %40');
  }
  const url = URL.canParse(text) && !rest.startsWith('/') ? new URL(text) : null;
  const host = url === null ? '' : hostOf(url);
  if (url === null || !isHost(host) || url.port === '0') {
    throw new RangeError('the URL has no valid host and port; expected https://HOST[:PORT][/PATH]');
  }
  const port = portOf(url);
  // Many webhook URLs have their key in the path.
  const shown = url.pathname === '/' ? url.origin : `${url.origin}/…`;
  return { kind: 'http', url, addresses: [{ host, port }], shown };
}

function sidelogTarget(rest: string, name: string): Target {
  if (/[@?]/.test(rest)) {
    throw new RangeError("a sidelog URL takes no user, password or query; set the forward's tokenFile");
  }
  const [hosts = '', written = '', ...more] = rest.replace(/\/$/, '').split('/');
  const log = written || name;
  if (more.length > 0 || !LOG_NAME.test(log)) {
    throw new RangeError('the path of a sidelog URL is the name of a log; expected sidelog://HOST:PORT/LOG');
  }
  const addresses = hosts.split(',').map((host) => addressOf(host, SIDELOG_PORT, SIDELOG_FORM));
  return {
    kind: 'sidelog',
    log,
    addresses,
    shown: `sidelog://${addresses.map(formatAddress).join()}/${log}`,
  };
}

function kafkaTarget(rest: string, name: string): Target {
  if (/[@?]/.test(rest)) {
    throw new RangeError(
      "a Kafka URL takes no user, password or query; set the forward's saslUser and saslPasswordFile",
    );
  }
  const [hosts = '', written = '', ...more] = rest.replace(/\/$/, '').split('/');
  const topic = written || name;
  if (more.length > 0 || !TOPIC_NAME.test(topic)) {
    throw new RangeError(`the path of a Kafka URL is the name of a topic; expected ${KAFKA_FORM}`);
  }
  const addresses = hosts.split(',').map((host) => addressOf(host, KAFKA_PORT, KAFKA_FORM));
  return {
    kind: 'kafka',
    topic,
    addresses,
    shown: `kafka://${addresses.map(formatAddress).join()}/${topic}`,
  };
}

function localTarget(log: string): Target {
  if (LOG_NAME.test(log)) return { kind: 'local', log, addresses: [], shown: `local://${log}` };
  throw new RangeError('a local URL must name one log, without a host; expected local://LOG');
}

function addressOf(text: string, defaultPort: number, form: string): Address {
  const match = /^(?:\[([^\]]+)\]|([^:]+))(?::(\d{1,5}))?$/.exec(text);
  const host = match?.[1] ?? match?.[2] ?? '';
  const port = Number(match?.[3] ?? defaultPort);
  if (isHost(host) && port >= 1 && port <= 65_535) return { host, port };
  throw new RangeError(`the URL has no valid host and port; expected ${form}`);
}

function isHost(host: string): boolean {
  return isIP(host) !== 0 || (HOST_NAME.test(host) && !/^[\d.]+$/.test(host));
}
