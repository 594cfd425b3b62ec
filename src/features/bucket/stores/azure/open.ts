// Opens `az://container/prefix` on Azure Blob Storage.
import { type Operation, type Provider, StoreClient } from '../http/client.ts';
import { parseError } from '../http/errors.ts';
import type { Environment } from '../http/settings.ts';
import { type ClosableStore, HttpStore } from '../http/store.ts';
import { type HttpResponse, Network, type StoreOptions } from '../http/transport.ts';
import { basePathOf, parseBucketUrl } from '../http/url.ts';
import { readAccount } from './account.ts';
import { AzureApi } from './api.ts';
import { type Credentials, chooseSource } from './credential-sources.ts';
import { sharedKeyAuthorization } from './signature.ts';

const API_VERSION = '2023-11-03';

const DATA_ACTIONS: Record<Operation, string> = {
  create: 'write',
  get: 'read',
  list: 'read',
  delete: 'delete',
  listVersions: 'read',
  deleteVersion: 'deleteBlobVersion/action',
};

const REMEDIES = new Map([
  ['ContainerNotFound', 'create the container, or check its name and the storage account'],
  ['AuthenticationFailed', 'check the account name and the key'],
  ['InvalidAuthenticationInfo', 'check that the identity and the storage account belong to the same tenant'],
  ['AuthorizationFailure', "check that the storage account's firewall admits this host"],
  [
    'KeyBasedAuthenticationNotPermitted',
    'the account has disabled its keys: unset the key and use an identity',
  ],
  ['BlobArchived', 'rehydrate the blob, and exclude the prefix from lifecycle rules'],
]);

/** Sends no request. Throws StoreSettingError. */
export function openStore(url: string, env: Environment, options: StoreOptions = {}): ClosableStore {
  const container = parseBucketUrl(url, 'az');
  const account = readAccount(env);
  const network = new Network(env, options);
  const provider: Provider<Credentials> = {
    origin: account.endpoint,
    credentials: chooseSource(account, env, network),
    authorize(request, credentials, nowMs) {
      const headers = {
        ...request.headers,
        'x-ms-date': new Date(nowMs).toUTCString(),
        'x-ms-version': API_VERSION,
      };
      const authorization =
        'key' in credentials
          ? sharedKeyAuthorization({ ...request, headers }, account.name, credentials.key)
          : `Bearer ${credentials.token}`;
      return { ...headers, authorization };
    },
    secretsOf: (credentials) => ['key' in credentials ? credentials.key : credentials.token],
    remedyFor,
  };
  const path = `${basePathOf(account.endpoint)}/${container.bucket}`;
  return new HttpStore(container, new AzureApi(new StoreClient(provider, network), path));
}

function remedyFor(operation: Operation, response: HttpResponse): string | undefined {
  const { code } = parseError(response);
  if (code === 'AuthorizationPermissionMismatch') {
    const action = `blobs/${DATA_ACTIONS[operation]}`;
    const role = `Storage Blob Data ${operation === 'deleteVersion' ? 'Owner' : 'Contributor'}`;
    return `the identity needs ${action} on the container, which the role ${role} grants`;
  }
  if (code.startsWith('KeyVault')) {
    return (
      "the account's encryption key must be enabled, and the storage account's identity needs the role " +
      'Key Vault Crypto Service Encryption User on it'
    );
  }
  const isForeign = code === '' && response.status < 500 && response.status !== 429;
  return isForeign ? 'is the endpoint that of Azure Blob Storage?' : REMEDIES.get(code);
}
