// The certificates and tokens that this node knows to be revoked: from its own files, from its data directory
// (revocation-store.ts), and from other nodes (wiring/revocation-exchange.ts).
//
// A revocation is permanent, so nodes can merge their sets in any order, and need no leader for it. Above the limit,
// every node drops the same oldest entries and does not accept them again, so that the exchange still ends.

/** The maximum number of entries of each kind. */
export const REVOCATIONS_MAX = 50_000;

const KINDS = ['certificate', 'token'] as const;
type Kind = (typeof KINDS)[number];

export interface Revoked {
  readonly kind: Kind;
  /** A certificate's `revocationKey`, or a token's SHA-256 in hex. */
  readonly id: string;
  /** The date of the revocation in Unix milliseconds. It only decides which entries are dropped first. */
  readonly sinceMs: number;
}

interface Entry extends Revoked {
  /** The value of `version` after the entry was added. */
  readonly sequence: number;
}

const ID_FORMS: Readonly<Record<Kind, RegExp>> = {
  certificate: /^[0-9a-f]{32}:[0-9a-f]{1,128}$/,
  token: /^[0-9a-f]{64}$/,
};

export class Revocations {
  /** Increases with each entry that is added. */
  version = 0;
  /** The number of entries that were dropped because of the limit. */
  droppedCount = 0;
  /** Called after entries were added. */
  onChange: () => void = () => undefined;
  readonly #entries: Readonly<Record<Kind, Map<string, Entry>>> = {
    certificate: new Map(),
    token: new Map(),
  };
  /** The newest entry of each kind that was dropped. */
  readonly #floors: Partial<Record<Kind, Revoked>> = {};
  readonly #countMax: number;

  constructor(countMax: number = REVOCATIONS_MAX) {
    this.#countMax = countMax;
  }

  get certificates(): Pick<ReadonlySet<string>, 'has' | 'size'> {
    return this.#entries.certificate;
  }

  hasToken(hash: string): boolean {
    return this.#entries.token.has(hash);
  }

  /** Returns how many of the entries were new. */
  add(revoked: Iterable<Revoked>): number {
    const before = this.version;
    for (const { kind, id, sinceMs: date } of revoked) {
      if (this.#entries[kind].has(id) || !ID_FORMS[kind].test(id)) continue;
      const sinceMs = Number.isSafeInteger(date) ? Math.max(date, 0) : 0;
      const entry = { kind, id, sinceMs, sequence: this.version + 1 };
      const floor = this.#floors[kind];
      if (floor !== undefined && byAge(entry, floor) <= 0) continue;
      this.#entries[kind].set(id, entry);
      this.version++;
    }
    const count = this.version - before;
    if (count === 0) return 0;
    for (const kind of KINDS) this.#dropOldest(kind);
    this.onChange();
    return count;
  }

  /** Returns up to `count` entries that were added after `version`, and the version that they lead to. */
  after(version: number, count: number = Infinity): { entries: Revoked[]; version: number } {
    if (version >= this.version) return { entries: [], version: this.version };
    const later = KINDS.flatMap((kind) => [...this.#entries[kind].values()]).filter(
      ({ sequence }) => sequence > version,
    );
    const entries = later.sort((a, b) => a.sequence - b.sequence).slice(0, count);
    return { entries, version: entries.length < later.length ? entries.at(-1)!.sequence : this.version };
  }

  #dropOldest(kind: Kind): void {
    const entries = this.#entries[kind];
    if (entries.size <= this.#countMax) return;
    const dropped = [...entries.values()].sort(byAge).slice(0, entries.size - this.#countMax);
    for (const { id } of dropped) entries.delete(id);
    this.#floors[kind] = dropped.at(-1)!;
    this.droppedCount += dropped.length;
  }
}

function byAge(a: Revoked, b: Revoked): number {
  return a.sinceMs - b.sinceMs || Number(a.id > b.id) - Number(a.id < b.id);
}

/** The format on disk and between nodes: a line `KIND ID UNIX_MS` for each entry. */
export function encodeRevocations(entries: readonly Revoked[]): string {
  return entries.map(({ kind, id, sinceMs }) => `${kind} ${id} ${sinceMs}\n`).join('');
}

/** Skips invalid lines, so that damage to one entry does not affect the others. */
export function decodeRevocations(text: string): Revoked[] {
  const lines = [...text.matchAll(/^(certificate|token) (\S+) (\d{1,16})$/gm)];
  const entries = lines.map(([, kind, id, since]) => ({
    kind: kind as Kind,
    id: id!,
    sinceMs: Number(since),
  }));
  return entries.filter(({ kind, id }) => ID_FORMS[kind].test(id));
}
