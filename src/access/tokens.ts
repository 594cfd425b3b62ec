// Bearer tokens: the file that `sidelog token` keeps and `--tokens` names has a line for each, `ID, NAME, SHA-256, EXPIRES`.
// A token is `sl_ID_SECRET`, with 256 random bits: no salt or slow hash is needed, since nobody can try so many.
//
// Invariant: the file never has a token, only what recognizes it.
import { createHash, timingSafeEqual } from 'node:crypto';
import { StringTable } from '../serve/string-table.ts';
import { csvRows } from '../text/csv.ts';
import type { Row } from '../text/csv.ts';

export interface Token {
  readonly id: string;
  /** Who has it. */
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
/** Tokens in one file. */
export const TOKENS_MAX = 50_000;

/** Returns the token itself, and what is kept of it. `random` gives so many random bytes. */
export function makeToken(name: string, expiresMs: number, random: (size: number) => Buffer): { readonly secret: string; readonly token: Token } {
  const id = random(ID_SIZE).toString('hex');
  const secret = `sl_${id}_${random(SECRET_SIZE).toString('base64url')}`;
  return { secret, token: { id, name, hash: hashOf(secret).toString('hex'), expiresMs } };
}

export function tokenLine({ id, name, hash, expiresMs }: Token): string {
  return `${id}, ${name}, ${hash}, ${expiresMs === Infinity ? NEVER : new Date(expiresMs).toISOString()}\n`;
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
  // The line is not shown: somebody may have put a token there.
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

/** NaN for what Date.parse would guess at: it takes 01/02/2030 for January, and day 47484 for a year. */
function expiryOf(text: string): number {
  if (text.toLowerCase() === NEVER) return Infinity;
  const startsWithYear = /^(\d{4}|\+\d{6})([-/]|$)/.test(text);
  const namesMonth = /\b(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)/i.test(text) && /\d{4}/.test(text);
  return startsWithYear || namesMonth ? Date.parse(text) : Number.NaN;
}

/** The tokens that a server takes. */
export class Tokens {
  /** Id → the token's other fields, with commas between them. The name is last, since it may have some. */
  readonly #byId = new StringTable();

  constructor(tokens: readonly Token[]) {
    for (const { id, hash, expiresMs, name } of tokens) this.#byId.add(id, `${hash},${expiresMs},${name}`);
  }

  /** Of several lines with one id the last counts. */
  #get(id: string): Token | undefined {
    const [packed] = this.#byId.valuesOf(id);
    if (packed === undefined) return undefined;
    const [hash, expires, ...name] = packed.split(',');
    return { id, name: name.join(','), hash: hash!, expiresMs: Number(expires) };
  }

  get size(): number {
    return this.#byId.size;
  }

  /** Null when `secret` is none of them, or no longer. Takes the same time wherever two tokens differ. */
  find(secret: string, nowMs: number): Token | null {
    const token = this.#get(FORM.exec(secret)?.[1] ?? '');
    const isSame = timingSafeEqual(hashOf(secret), token === undefined ? Buffer.alloc(SECRET_SIZE) : Buffer.from(token.hash, 'hex'));
    return token !== undefined && isSame && nowMs < token.expiresMs ? token : null;
  }

  /** Whether somebody who came with `token` may stay. */
  holds({ id, hash, name }: Token, nowMs: number): boolean {
    const now = this.#get(id);
    return now !== undefined && now.hash === hash && now.name === name && nowMs < now.expiresMs;
  }
}

function hashOf(secret: string): Buffer {
  return createHash('sha256').update(secret).digest();
}
