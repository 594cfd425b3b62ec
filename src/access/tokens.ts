// Bearer tokens. The token file (`--tokens`, maintained by `sidelog token`) has one line per token: `ID,
// NAME, SHA-256, EXPIRES`. A token is `sl_ID_SECRET`. Its 256 random bits rule out brute force, so no salt or
// slow hash is needed. Invariant: the file stores only hashes, never the tokens themselves.
import { createHash, timingSafeEqual } from 'node:crypto';
import { StringTable } from '../serve/permissions/string-table.ts';
import { csvRows } from '../text/csv.ts';
import type { Row } from '../text/csv.ts';
import type { Revoked } from './revocations.ts';

export interface Token {
  readonly id: string;
  /** The name of the identity that the token authenticates. */
  readonly name: string;
  /** SHA-256 of the whole token, in hex. */
  readonly hash: string;
  /** Unix ms; Infinity = never. */
  readonly expiresMs: number;
}

const ID_SIZE = 6;
const SECRET_SIZE = 32;
const FORM = /^sl_([0-9a-f]{12})_[\w-]{43}$/;
const NEVER = 'never';
/** The maximum number of tokens in one file. */
export const TOKENS_MAX = 50_000;

/** Generates a token. Returns the secret for the client, and the hashed form that the server stores. */
export function makeToken(name: string, expiresMs: number, random: (size: number) => Buffer): { readonly secret: string; readonly token: Token } {
  const id = random(ID_SIZE).toString('hex');
  const secret = `sl_${id}_${random(SECRET_SIZE).toString('base64url')}`;
  return { secret, token: { id, name, hash: hashOf(secret).toString('hex'), expiresMs } };
}

export function tokenLine({ id, name, hash, expiresMs }: Token): string {
  return `${id}, ${name}, ${hash}, ${expiresMs === Infinity ? NEVER : new Date(expiresMs).toISOString()}\n`;
}

/** Matches a revocation, also after a spreadsheet has quoted it. It is a comment, so releases before 0.11 ignore it. */
const REVOCATION = /^[,; \t]*"?# revoked ([0-9a-f]{64})\b(?: (\d{4}-\d\d-\d\d))?/gim;

/** The line that replaces a revoked token. Unlike the absence of a token, it can be shared with other nodes. */
export function revocationLine(hash: string, nowMs: number): string {
  return `# revoked ${hash} ${new Date(nowMs).toISOString().slice(0, 10)}`;
}

/** The revocations in a token file, which need not be valid otherwise. */
export function revokedTokensIn(text: string): Revoked[] {
  return [...text.matchAll(REVOCATION)].map(([, hash, date = '']) => {
    return { kind: 'token', id: hash!.toLowerCase(), sinceMs: Date.parse(date) };
  });
}

/** The hashes outside of comments in a token file, which need not be valid. */
export function hashesIn(text: string): Set<string> {
  return new Set(text.replace(/^[,; \t]*"?#.*/gm, '').toLowerCase().match(/\b[0-9a-f]{64}\b/g));
}

/** A token, and the number of its line. */
export interface ListedToken extends Token {
  readonly line: number;
}

/** The tokens of a file. Throws RangeError that names the line. */
export function parseTokens(text: string): ListedToken[] {
  const tokens: ListedToken[] = [];
  for (const row of csvRows(text, ([first]) => /^(token[ _]?)?id$/i.test(first!))) {
    if (tokens.length === TOKENS_MAX) {
      throw new RangeError(`line ${row.line}: a file holds at most ${TOKENS_MAX} tokens`);
    }
    tokens.push(parseToken(row));
  }
  return tokens;
}

function parseToken({ line, cells }: Row): ListedToken {
  // The error does not quote the line, because the line may contain a secret token.
  const fault = (cause: string): RangeError => {
    const advice = 'lines are made by: sidelog token create';
    return new RangeError(`line ${line} is not ID, NAME, SHA-256, EXPIRES: ${cause}; ${advice}`);
  };
  if (cells.slice(3).some((cell) => cell.includes('#'))) throw fault('a comment needs a line of its own');
  if (cells.length !== 4) throw fault(`it has ${cells.length} ${cells.length === 1 ? 'cell' : 'cells'}`);
  const [id, name, hash, expires] = cells as [string, string, string, string];
  if (!/^[0-9a-f]{12}$/i.test(id)) {
    const isNumber = /^\d+([.,]\d+)?(E\+\d+)?$/.test(id);
    throw fault(isNumber ? 'a spreadsheet has turned the ID into a number' : 'the ID is not 12 hex digits');
  }
  if (name === '') throw fault('the name is empty');
  if (!/^[0-9a-f]{64}$/i.test(hash)) throw fault('the hash is not 64 hex digits');
  const expiresMs = expiryOf(expires);
  if (Number.isNaN(expiresMs)) throw fault('EXPIRES is neither "never" nor a date such as 2030-01-31');
  return { line, id: id.toLowerCase(), name, hash: hash.toLowerCase(), expiresMs };
}

/**
 * Parses an expiry time. Returns NaN for ambiguous text that Date.parse would accept: it reads 01/02/2030 as
 * January, and the day number 47484 as a year.
 */
function expiryOf(text: string): number {
  if (text.toLowerCase() === NEVER) return Infinity;
  const startsWithYear = /^(\d{4}|\+\d{6})([-/]|$)/.test(text);
  const namesMonth = /\b(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)/i.test(text) && /\d{4}/.test(text);
  return startsWithYear || namesMonth ? Date.parse(text) : Number.NaN;
}

/** The tokens that a server accepts. */
export class Tokens {
  /** Maps an id to the token's other fields, joined by commas. The name is last, as it may contain commas. */
  #byId = new StringTable();
  /** If set, only the tokens with these hashes are accepted. */
  #limit: ReadonlySet<string> | null = null;

  constructor(tokens: readonly Token[]) {
    for (const { id, hash, expiresMs, name } of tokens) this.#byId.add(id, `${hash},${expiresMs},${name}`);
  }

  /** Returns those of the tokens whose hash is in `hashes`. */
  limitedTo(hashes: ReadonlySet<string>): Tokens {
    const limited = new Tokens([]);
    limited.#byId = this.#byId;
    limited.#limit = hashes;
    return limited;
  }

  /** If several lines of the token file have the same id, the last one is used. */
  #get(id: string): Token | undefined {
    const [packed] = this.#byId.valuesOf(id);
    if (packed === undefined) return undefined;
    const [hash, expires, ...name] = packed.split(',');
    if (this.#limit?.has(hash!) === false) return undefined;
    return { id, name: name.join(','), hash: hash!, expiresMs: Number(expires) };
  }

  get size(): number {
    return this.#byId.size;
  }

  /** Returns the token for `secret`, or null if it is unknown or expired. Compares in constant time. */
  find(secret: string, nowMs: number): Token | null {
    const token = this.#get(FORM.exec(secret)?.[1] ?? '');
    const isSame = timingSafeEqual(hashOf(secret), token === undefined ? Buffer.alloc(SECRET_SIZE) : Buffer.from(token.hash, 'hex'));
    return token !== undefined && isSame && nowMs < token.expiresMs ? token : null;
  }

  /** Whether a token that was accepted earlier is still in the token file, unchanged and not expired. */
  holds({ id, hash, name }: Token, nowMs: number): boolean {
    const now = this.#get(id);
    return now !== undefined && now.hash === hash && now.name === name && nowMs < now.expiresMs;
  }
}

function hashOf(secret: string): Buffer {
  return createHash('sha256').update(secret).digest();
}
