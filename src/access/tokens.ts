// Bearer tokens: the file that `sidelog token` keeps and `--tokens` names has a line for each, `ID, NAME, SHA-256, EXPIRES`.
// A token is `sl_ID_SECRET`, with 256 random bits: no salt or slow hash is needed, since nobody can try so many.
//
// Invariant: the file never has a token, only what recognizes it.
import { createHash, timingSafeEqual } from 'node:crypto';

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

/** Returns the token itself, and what is kept of it. `random` gives so many random bytes. */
export function makeToken(name: string, expiresMs: number, random: (size: number) => Buffer): { readonly secret: string; readonly token: Token } {
  const id = random(ID_SIZE).toString('hex');
  const secret = `sl_${id}_${random(SECRET_SIZE).toString('base64url')}`;
  return { secret, token: { id, name, hash: hashOf(secret).toString('hex'), expiresMs } };
}

export function tokenLine({ id, name, hash, expiresMs }: Token): string {
  return `${id}, ${name}, ${hash}, ${expiresMs === Infinity ? NEVER : new Date(expiresMs).toISOString()}\n`;
}

/** The tokens of a file. Throws RangeError that names the line. */
export function parseTokens(text: string): Token[] {
  return text.split('\n').flatMap((whole, i) => {
    const line = whole.trim();
    if (line === '' || line.startsWith('#')) return [];
    const [id = '', name = '', hash = '', expires = '', ...more] = line.split(',').map((field) => field.trim());
    const expiresMs = expires === NEVER ? Infinity : Date.parse(expires);
    const isRight = /^[0-9a-f]{12}$/.test(id) && name !== '' && /^[0-9a-f]{64}$/.test(hash) && !Number.isNaN(expiresMs) && more.length === 0;
    // The line is not shown: somebody may have put a token there.
    if (!isRight) throw new RangeError(`line ${i + 1} is not ID, NAME, SHA-256, EXPIRES; lines are made by: sidelog token create`);
    return { id, name, hash, expiresMs };
  });
}

/** The tokens that a server takes. */
export class Tokens {
  readonly #byId: ReadonlyMap<string, Token>;

  constructor(tokens: readonly Token[]) {
    this.#byId = new Map(tokens.map((token) => [token.id, token]));
  }

  get size(): number {
    return this.#byId.size;
  }

  /** Null when `secret` is none of them, or no longer. Takes the same time wherever two tokens differ. */
  find(secret: string, nowMs: number): Token | null {
    const token = this.#byId.get(FORM.exec(secret)?.[1] ?? '');
    const isSame = timingSafeEqual(hashOf(secret), token === undefined ? Buffer.alloc(SECRET_SIZE) : Buffer.from(token.hash, 'hex'));
    return token !== undefined && isSame && nowMs < token.expiresMs ? token : null;
  }

  /** Whether somebody who came with `token` may stay. */
  holds({ id, hash, name }: Token, nowMs: number): boolean {
    const now = this.#byId.get(id);
    return now !== undefined && now.hash === hash && now.name === name && nowMs < now.expiresMs;
  }
}

function hashOf(secret: string): Buffer {
  return createHash('sha256').update(secret).digest();
}
