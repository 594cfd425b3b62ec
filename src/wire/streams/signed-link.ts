// The format of a signed link (docs/reference/streams.md): /v1/link/MODE/LOG/KEY/EXPIRES/SIGNATURE.
//
// Invariant: the signature covers the exact text before it. No field can contain a slash, so two different
// grants never have the same text.
import { unpooled } from '../bytes.ts';
import { createHmac, timingSafeEqual } from 'node:crypto';

/** A longer key would not fit the request line that common proxies accept. */
export const LINK_KEY_SIZE_MAX = 2048;
/** In Unix seconds. The limit rejects a time in milliseconds, which would never expire. */
export const LINK_EXPIRES_MAX = 9_999_999_999;
export const LINK_SECRET_RULE = 'at least 32 ASCII characters without spaces or quotes';

const LINK =
  /^(\/v1\/link\/(records|stream|job)\/([\w-][\w.-]{0,199})\/([\w-]{2,2731})\/(\d{1,10}))\/([\w-]{43})$/;

/** What a link permits its holder to read. */
export interface LinkGrant {
  readonly mode: 'records' | 'stream' | 'job';
  readonly log: string;
  /** The key, or a job's permanent id in the mode `job`. */
  readonly key: Buffer;
  /** The first Unix second in which the link is refused. */
  readonly expiresSeconds: number;
}

export interface SignedLink extends LinkGrant {
  readonly signedText: string;
  readonly signature: string;
}

export function isLinkSecret(text: string): boolean {
  return /^[!-~]{32,}$/.test(text) && !/["']/.test(text);
}

export function formatLink({ mode, log, key, expiresSeconds }: LinkGrant, secret: string): string {
  const text = `/v1/link/${mode}/${log}/${key.toString('base64url')}/${expiresSeconds}`;
  return `${text}/${signatureOf(text, secret)}`;
}

/** Returns null if the path is not a link. Does not check the signature. */
export function parseLink(path: string): SignedLink | null {
  const match = LINK.exec(path);
  if (match === null) return null;
  return {
    signedText: match[1]!,
    mode: match[2] as LinkGrant['mode'],
    log: match[3]!,
    key: unpooled(Buffer.from(match[4]!, 'base64url')),
    expiresSeconds: Number(match[5]),
    signature: match[6]!,
  };
}

export function isSignedWith({ signedText, signature }: SignedLink, secret: string): boolean {
  return timingSafeEqual(Buffer.from(signatureOf(signedText, secret)), Buffer.from(signature));
}

function signatureOf(text: string, secret: string): string {
  return createHmac('sha256', secret).update(text).digest('base64url');
}
