// Where the requests for `s3://bucket/prefix` go. Pure.
import { isIP } from 'node:net';
import { printable } from '../../../../text/printable.ts';
import { hostOf } from '../../../../outbound/dial.ts';
import { type Environment, parseEndpoint, StoreSettingError } from '../http/settings.ts';
import { type BucketUrl, basePathOf, encodePath } from '../http/url.ts';
import type { Profile } from './profile.ts';

export interface Location extends BucketUrl {
  readonly region: string;
  /** Scheme, host and port. With virtual-hosted addressing, the host begins with the bucket name. */
  readonly origin: URL;
  /**
   * The URL-encoded base path, without a trailing slash. With path-style addressing, it ends with the bucket
   * name.
   */
  readonly path: string;
}

/** The region that stores without regions expect in a signature. */
const USUAL_REGION = 'us-east-1';
/** Amazon reserves these endings for directory buckets and their access points. */
const DIRECTORY_BUCKET = /--xa?-s3$/;

/** Throws StoreSettingError. */
export function locate(url: BucketUrl, env: Environment, profile: Profile): Location {
  if (DIRECTORY_BUCKET.test(url.bucket)) {
    throw new StoreSettingError(
      `${url.bucket} is a directory bucket (S3 Express One Zone), which sidelog does not support; ` +
        'use a general purpose bucket',
    );
  }
  const own = ownEndpoint('s3', env, profile);
  const endpoint = own ?? amazonEndpoint('s3', env, profile);
  const region = regionOf(env, profile) ?? USUAL_REGION;
  const path = basePathOf(endpoint);
  // Amazon's wildcard certificates cover only one DNS label before the endpoint name.
  const fitsHost = own === null && /^[a-z\d-]{3,63}$/.test(url.bucket);
  if (!(wantsHostStyle(env, profile) ?? fitsHost) || isIP(hostOf(endpoint)) !== 0) {
    return { ...url, region, origin: new URL(endpoint.origin), path: `${path}/${encodePath(url.bucket)}` };
  }
  const origin = `${endpoint.protocol}//${url.bucket}.${endpoint.host}`;
  // Require https, because a subdomain of localhost may resolve to any host.
  if (endpoint.protocol !== 'https:' || !URL.canParse(origin)) {
    throw new StoreSettingError(
      'the virtual addressing style needs an https endpoint and a bucket that can be part of its name; ' +
        'set AWS_S3_ADDRESSING_STYLE=path',
    );
  }
  return { ...url, region, origin: new URL(origin), path };
}

/** Where a web identity is exchanged for credentials. Throws StoreSettingError. */
export function stsEndpoint(env: Environment, profile: Profile): URL {
  return ownEndpoint('sts', env, profile) ?? amazonEndpoint('sts', env, profile);
}

export function ownEndpoint(service: 's3' | 'sts', env: Environment, profile: Profile): URL | null {
  const variable = `AWS_ENDPOINT_URL_${service.toUpperCase()}`;
  const inProfile = profile.get(`${service}.endpoint_url`) ?? profile.get('endpoint_url');
  const sources = [
    [variable, env[variable]],
    ['AWS_ENDPOINT_URL', env.AWS_ENDPOINT_URL],
    ["the profile's endpoint_url", inProfile],
  ];
  const [source, text] = sources.find(([, value]) => value) ?? [];
  return text === undefined ? null : parseEndpoint(source!, text, env);
}

function amazonEndpoint(service: 's3' | 'sts', env: Environment, profile: Profile): URL {
  const region = regionOf(env, profile);
  if (region === undefined) {
    throw new StoreSettingError(
      "set AWS_REGION to the bucket's region, or AWS_ENDPOINT_URL for another store",
    );
  }
  return new URL(`https://${service}.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`);
}

export function regionOf(env: Environment, profile: Profile): string | undefined {
  const region = env.AWS_REGION || env.AWS_DEFAULT_REGION || profile.get('region');
  if (region === undefined || /^[a-z][\w-]{0,62}$/i.test(region)) return region;
  throw new StoreSettingError(
    `the region must be a name such as eu-west-1, not ${printable(region.slice(0, 64))}`,
  );
}

/** Whether virtual-hosted addressing is configured. Undefined if the style is `auto` or not set. */
function wantsHostStyle(env: Environment, profile: Profile): boolean | undefined {
  const style = env.AWS_S3_ADDRESSING_STYLE || profile.get('s3.addressing_style') || 'auto';
  if (style === 'virtual' || style === 'path') return style === 'virtual';
  if (style === 'auto') return undefined;
  throw new StoreSettingError('AWS_S3_ADDRESSING_STYLE, or addressing_style: expected path, virtual or auto');
}
