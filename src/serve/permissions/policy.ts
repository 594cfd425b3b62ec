// Who may do what with which log. The service asks this before anything else. Without rules everything is allowed except
// changes of the cluster, which need an identity that may make them.
import { type LogFinder, permissionNameOf } from '../../node/topics.ts';
import { isHiddenLog } from '../../wire/hidden-logs.ts';
import type { Identity } from '../../wire/session/ports.ts';
import type { Rule, Rules } from './rules.ts';

/**
 * `read`: see records, and store nothing. `consume`: also store positions and process jobs. `jobs`: cancel, retry and
 * run jobs. `manage`: create, alter, delete, trim. `admin`: what concerns nodes.
 */
export type Action = 'describe' | 'read' | 'produce' | 'consume' | 'jobs' | 'manage' | 'admin';

export interface Policy {
  /** Changes whenever an answer may change, because connections remember answers for a version. */
  readonly version: number;
  /** `log` is '' when no log is concerned. */
  allows(identity: Identity, action: Action, log: string): boolean;
  /** Whether the identity may consume any log at all. A policy that treats all logs alike can omit this. */
  allowsSomeConsume?(identity: Identity): boolean;
}

export function mayConsumeSomeLog(policy: Policy, identity: Identity): boolean {
  return policy.allowsSomeConsume?.(identity) ?? policy.allows(identity, 'consume', '');
}

export const OPEN_POLICY: Policy = {
  version: 0,
  allows: (identity, action) => action !== 'admin' || identity.admin,
};

/** Under this identity the server reads what it forwards, and writes dead letters. */
export const SERVER_IDENTITY: Identity = { name: '$server', mechanism: 'local', admin: true, isServer: true };

/**
 * The same policy, except that the server itself may do everything, only it sees hidden logs, and a partition has the
 * permissions of its topic.
 */
export function withServer(policy: Policy, directory: LogFinder): Policy {
  return {
    get version(): number {
      return policy.version;
    },
    allows: (identity, action, log) =>
      identity.isServer === true ||
      (!isHiddenLog(log) && policy.allows(identity, action, permissionNameOf(directory, log))),
    allowsSomeConsume: (identity) => identity.isServer === true || mayConsumeSomeLog(policy, identity),
  };
}

/** The policy that a file gives, which may change. */
export class FilePolicy implements Policy {
  version = 0;
  #rules: Rules;

  constructor(rules: Rules) {
    this.#rules = rules;
  }

  allows({ name }: Identity, action: Action, log: string): boolean {
    return this.#rules.find(name, action, log) !== null;
  }

  allowsSomeConsume({ name }: Identity): boolean {
    return this.#rules.of(name).some(({ grant }) => grant === 'consume');
  }

  /** Returns whether somebody of this name lost a right. */
  replace(rules: Rules): (name: string) => boolean {
    const old = this.#rules;
    this.#rules = rules;
    this.version++;
    const verdicts = new Map<string, boolean>();
    return (name) => {
      if (!verdicts.has(name)) verdicts.set(name, !coversAll(rules.of(name), old.of(name)));
      return verdicts.get(name)!;
    };
  }
}

/** Whether `rules` allow all that `former` did, in time that grows with their sum and not their product. */
function coversAll(rules: readonly Rule[], former: readonly Rule[]): boolean {
  const byObject = new Map<string, number>();
  const prefixSizes = new Set<number>();
  for (const { object, isPrefix, grant } of rules) {
    const included = grant === 'consume' ? bitOf('read', isPrefix) : 0;
    byObject.set(object, (byObject.get(object) ?? 0) | bitOf(grant, isPrefix) | included);
    if (isPrefix) prefixSizes.add(object.length);
  }
  const has = (object: string, bit: number): boolean => ((byObject.get(object) ?? 0) & bit) !== 0;
  const sizes = [...prefixSizes];
  return former.every(({ object, isPrefix, grant }) => {
    if (has(object, bitOf(grant, isPrefix))) return true;
    return sizes.some((size) => has(object.slice(0, size), bitOf(grant, true)));
  });
}

const GRANT_BITS = { produce: 1, consume: 2, admin: 4, jobs: 8, read: 16 } as const;

function bitOf(grant: Rule['grant'], isPrefix: boolean): number {
  return isPrefix ? GRANT_BITS[grant] << 5 : GRANT_BITS[grant];
}
