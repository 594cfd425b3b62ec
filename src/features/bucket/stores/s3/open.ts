// Opens `s3://bucket/prefix` with the settings that Amazon's tools share.
import { createHash } from 'node:crypto';
import type { Advice } from '../../../../outbound/http-exchange.ts';
import { FILE_SIZE_MAX } from '../../../../files/input-file.ts';
import { type Provider, StoreClient } from '../http/client.ts';
import type { CredentialSource } from '../http/credentials.ts';
import { type Environment, readNamedFile } from '../http/settings.ts';
import { type ClosableStore, HttpStore } from '../http/store.ts';
import { Network, type StoreOptions } from '../http/transport.ts';
import { encodeQuery, parseBucketUrl } from '../http/url.ts';
import { S3Api } from './api.ts';
import { chooseSource } from './credential-sources.ts';
import { ignoredSettings } from './ignored-settings.ts';
import { type Location, locate } from './location.ts';
import { readProfile } from './profile.ts';
import { remedyFor } from './remedies.ts';
import { type Credentials, signedHeaders } from './signature.ts';
import { CONSISTENCY_HEADER } from './tigris.ts';

const EMPTY_BODY_HASH = createHash('sha256').digest('hex');

const ADVICE: Advice = [
  [/^(SELF_SIGNED|DEPTH_ZERO|UNABLE_TO_)/, 'if it uses a private CA, set AWS_CA_BUNDLE'],
  [/^ERR_TLS_CERT_ALTNAME/, 'use a name that the certificate covers, or AWS_S3_ADDRESSING_STYLE=path'],
];

/** Reads files, but sends no request. Throws StoreSettingError. */
export function openStore(url: string, env: Environment, options: StoreOptions = {}): ClosableStore {
  const bucket = parseBucketUrl(url, 's3');
  const profile = readProfile(env);
  const location = locate(bucket, env, profile);
  for (const warning of ignoredSettings(env, profile)) options.warn?.(warning);
  const bundle = env.AWS_CA_BUNDLE || profile.get('ca_bundle');
  const tls = bundle === undefined ? {} : { ca: readNamedFile('AWS_CA_BUNDLE', bundle, FILE_SIZE_MAX.pem) };
  const network = new Network(env, { ...options, tls, advice: ADVICE });
  const client = new StoreClient(providerOf(location, chooseSource(env, profile, network)), network);
  return new HttpStore(bucket, new S3Api(client, location));
}

function providerOf(
  { origin, region }: Location,
  source: CredentialSource<Credentials>,
): Provider<Credentials> {
  // Tigris can be behind any host name, and the first request must already have its header.
  const common = {
    host: origin.host,
    ...(!/\.amazonaws\.com(\.cn)?$/.test(origin.hostname) && CONSISTENCY_HEADER),
  };
  return {
    origin,
    credentials: source,
    authorize({ method, path, query = {}, headers = {} }, credentials, nowMs) {
      const bodyHash = headers['x-amz-content-sha256'] ?? EMPTY_BODY_HASH;
      const all = { ...headers, ...common };
      const unsigned = { method, path, query: encodeQuery(query), headers: all, bodyHash };
      return signedHeaders(unsigned, credentials, region, nowMs);
    },
    secretsOf: ({ accessKeyId, secretAccessKey, sessionToken = '' }) => [
      accessKeyId,
      secretAccessKey,
      sessionToken,
    ],
    remedyFor: (operation, response) => remedyFor(operation, response, region),
  };
}
