// Opens `gs://bucket/prefix` on Google Cloud Storage.
import { type Operation, StoreClient } from '../http/client.ts';
import { parseError } from '../http/errors.ts';
import { type Environment, parseEndpoint } from '../http/settings.ts';
import { type ClosableStore, HttpStore } from '../http/store.ts';
import type { AccessToken } from '../http/tokens.ts';
import { type HttpResponse, Network, type StoreOptions } from '../http/transport.ts';
import { basePathOf, parseBucketUrl } from '../http/url.ts';
import { GcsApi } from './api.ts';
import { chooseSource } from './credential-sources.ts';

/** Reads the key file, but sends no request. Throws StoreSettingError. */
export function openStore(url: string, env: Environment, options: StoreOptions = {}): ClosableStore {
  const bucket = parseBucketUrl(url, 'gs');
  const endpoint = endpointOf(env);
  const network = new Network(env, options);
  const client = new StoreClient<Partial<AccessToken>>(
    {
      origin: endpoint,
      credentials: chooseSource(env, network),
      authorize: ({ headers }, { token }) => ({
        ...headers,
        ...(token && { authorization: `Bearer ${token}` }),
      }),
      secretsOf: ({ token }) => (token === undefined ? [] : [token]),
      remedyFor,
    },
    network,
  );
  return new HttpStore(bucket, new GcsApi(client, basePathOf(endpoint), bucket.bucket));
}

/** Throws StoreSettingError. */
export function endpointOf(env: Environment): URL {
  const host = env.STORAGE_EMULATOR_HOST;
  if (!host) return new URL('https://storage.googleapis.com');
  return parseEndpoint('STORAGE_EMULATOR_HOST', host.includes('://') ? host : `http://${host}`, env);
}

function remedyFor(operation: Operation, response: HttpResponse): string | undefined {
  const { status } = response;
  const { code, detail } = parseError(response);
  if (status >= 400 && status < 500 && /\bkms\b/i.test(detail)) {
    return (
      "the bucket's KMS key must be enabled, and the project's Cloud Storage service agent needs " +
      'roles/cloudkms.cryptoKeyEncrypterDecrypter on it'
    );
  }
  if (status === 401) return 'check GOOGLE_APPLICATION_CREDENTIALS, or the service account of the platform';
  if (status === 404) return 'create the bucket, or check its name';
  if (status !== 403) return undefined;
  if (code === 'insufficientPermissions') return "the VM's access scopes must include devstorage.read_write";
  // Other codes, such as accountDisabled, are not about permissions. A download's error has no code.
  if (code !== '' && code !== 'forbidden') return undefined;
  const permission = operation.replace(/Versions?$/, '');
  return `the credentials need storage.objects.${permission} on the bucket, which roles/storage.objectUser grants`;
}
