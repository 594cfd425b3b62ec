// Bucket URLs, and the percent-encoding of request URLs.
import { StoreSettingError } from './settings.ts';

export interface BucketUrl {
  /** `s3://bucket/prefix`, without a final slash. */
  readonly url: string;
  readonly bucket: string;
  /** Empty, or with a final slash. */
  readonly prefix: string;
}

/** A key has at most 1,024 bytes, and ours follow the prefix. */
export const PREFIX_SIZE_MAX = 512;

const EXPECTED = {
  s3:
    's3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX; set the endpoint of an S3 store in ' +
    'AWS_ENDPOINT_URL, and its keys into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY',
  gs: 'gs://BUCKET/PREFIX',
  az: 'az://CONTAINER/PREFIX; set the storage account in AZURE_STORAGE_ACCOUNT',
} as const;

/** Throws StoreSettingError. The error does not repeat a malformed URL, which may contain a password. */
export function parseBucketUrl(text: string, scheme: keyof typeof EXPECTED = 's3'): BucketUrl {
  const form = /^(\w+):\/\/([a-z\d][\w.-]{1,253}[a-z\d])(?:\/([^?#@]*))?$/i;
  const [, given, bucket, path = ''] = form.exec(text) ?? [];
  if (bucket === undefined || given!.toLowerCase() !== scheme) {
    throw new StoreSettingError(`expected a bucket as ${EXPECTED[scheme]}`);
  }
  const parts = path === '' ? [] : path.replace(/\/$/, '').split('/');
  // Stores and proxies disagree on the meaning of empty segments, dots, backslashes and control characters.
  if (parts.some((part) => /^\.{0,2}$|[\p{Cc}\p{Cs}\\]/u.test(part))) {
    throw new StoreSettingError(
      "a part of the bucket's prefix is empty, is . or .., or has a backslash or a control character",
    );
  }
  if (Buffer.byteLength(path) > PREFIX_SIZE_MAX) {
    throw new StoreSettingError(`the bucket's prefix has more than ${PREFIX_SIZE_MAX} bytes`);
  }
  const prefix = parts.map((part) => `${part}/`).join('');
  return { url: [`${scheme}:/`, bucket, ...parts].join('/'), bucket, prefix };
}

/** The path of an endpoint, without a final slash. */
export function basePathOf(endpoint: URL): string {
  return endpoint.pathname.replace(/\/$/, '');
}

export function encodePath(path: string): string {
  return path.split('/').map(encodeComponent).join('/');
}

/** Sorts the parameters by name, as signatures require. */
export function encodeQuery(parameters: Readonly<Record<string, string>>): string {
  const names = Object.keys(parameters).sort();
  return names.map((name) => `${encodeComponent(name)}=${encodeComponent(parameters[name]!)}`).join('&');
}

/** Encodes all but the unreserved characters of RFC 3986. */
export function encodeComponent(text: string): string {
  const escaped = (character: string): string => `%${character.charCodeAt(0).toString(16).toUpperCase()}`;
  return encodeURIComponent(text).replace(/[!'()*]/g, escaped);
}
