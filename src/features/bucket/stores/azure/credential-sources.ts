// Gets credentials for Azure Blob Storage: an account key, a workload identity, a managed identity or a service
// principal, in that order. Only the first source that is configured is used.
//
// Invariant: no host is contacted unless a variable leads to it. The managed identity service has no default address.
import { StoreError } from '../../store.ts';
import type { CredentialSource, Expiring } from '../http/credentials.ts';
import { errorOf } from '../http/errors.ts';
import {
  type Environment,
  parseEndpoint,
  parseHttpUrl,
  readNamedFile,
  StoreSettingError,
} from '../http/settings.ts';
import {
  type AccessToken,
  accessTokenOf,
  formRequest,
  getRequest,
  isHeaderValue,
  jsonOf,
} from '../http/tokens.ts';
import type { CredentialRoutes, Send } from '../http/transport.ts';
import { basePathOf, encodeComponent, encodeQuery } from '../http/url.ts';
import type { Account } from './account.ts';

interface AccountKey extends Expiring {
  readonly key: string;
}

export type Credentials = AccountKey | AccessToken;

const RESOURCE = 'https://storage.azure.com/';
const PUBLIC_AUTHORITY = 'login.microsoftonline.com';
const ASSERTION_TYPE = 'urn:ietf:params:oauth:client-assertion-type:jwt-bearer';
/** The metadata service of a VM responds with these while it is being updated. */
const UPDATING_STATUSES = [404, 410];

/** Throws StoreSettingError. */
export function chooseSource(
  { key }: Account,
  env: Environment,
  routes: CredentialRoutes,
): CredentialSource<Credentials> {
  if (key !== undefined) return async () => ({ key });
  if (env.AZURE_FEDERATED_TOKEN_FILE) return workloadIdentity(env, routes.remote);
  // Azure Arc sets IDENTITY_ENDPOINT for all processes, but its agent has a protocol of its own.
  const isArc = Boolean(env.IDENTITY_ENDPOINT && env.IMDS_ENDPOINT && !env.IDENTITY_HEADER);
  if (env.IDENTITY_ENDPOINT && !isArc) return managedIdentity(env, routes.local);
  // Azure's SDKs try this first, but the secret may be the app's, and must not change a node's existing identity.
  if (env.AZURE_CLIENT_SECRET) return servicePrincipal(env, routes.remote);
  if (env.AZURE_CLIENT_CERTIFICATE_PATH) {
    throw new StoreSettingError(
      'sidelog does not support AZURE_CLIENT_CERTIFICATE_PATH; set AZURE_CLIENT_SECRET instead',
    );
  }
  if (isArc) {
    throw new StoreSettingError(
      'sidelog does not support the managed identity of Azure Arc, which IMDS_ENDPOINT indicates; set ' +
        'AZURE_CLIENT_SECRET for a service principal, or AZURE_STORAGE_KEY',
    );
  }
  throw new StoreSettingError(
    'no credentials for the container: set AZURE_STORAGE_KEY or AZURE_STORAGE_CONNECTION_STRING, or give the ' +
      'app a managed identity (IDENTITY_ENDPOINT), a workload identity (AZURE_FEDERATED_TOKEN_FILE) or a ' +
      'service principal (AZURE_CLIENT_SECRET)',
  );
}

/** AKS sets all four variables. */
function workloadIdentity(env: Environment, send: Send): CredentialSource<AccessToken> {
  if (!env.AZURE_CLIENT_ID || !env.AZURE_TENANT_ID || !env.AZURE_AUTHORITY_HOST) {
    throw new StoreSettingError(
      'AZURE_FEDERATED_TOKEN_FILE needs AZURE_CLIENT_ID, AZURE_TENANT_ID and AZURE_AUTHORITY_HOST',
    );
  }
  return clientCredentials('exchanging the workload identity for a token', env, send, () => {
    // The platform replaces the file before its token expires.
    const secret = readNamedFile('AZURE_FEDERATED_TOKEN_FILE', env.AZURE_FEDERATED_TOKEN_FILE!).trim();
    return { secret, form: { client_assertion_type: ASSERTION_TYPE, client_assertion: secret } };
  });
}

function servicePrincipal(env: Environment, send: Send): CredentialSource<AccessToken> {
  if (!env.AZURE_CLIENT_ID || !env.AZURE_TENANT_ID) {
    throw new StoreSettingError('AZURE_CLIENT_SECRET needs AZURE_CLIENT_ID and AZURE_TENANT_ID');
  }
  const secret = env.AZURE_CLIENT_SECRET!.trim();
  const proof = { secret, form: { client_secret: secret } };
  return clientCredentials('requesting a token for the service principal', env, send, () => proof);
}

/** The OAuth 2.0 client credentials grant. `prove` returns the form fields that authenticate the client. */
function clientCredentials(
  what: string,
  env: Environment,
  send: Send,
  prove: () => { readonly secret: string; readonly form: Readonly<Record<string, string>> },
): CredentialSource<AccessToken> {
  const host = env.AZURE_AUTHORITY_HOST || PUBLIC_AUTHORITY;
  const authority = parseEndpoint(
    'AZURE_AUTHORITY_HOST',
    host.includes(':/') ? host : `https://${host}`,
    env,
  );
  const path = `${basePathOf(authority)}/${encodeComponent(env.AZURE_TENANT_ID!.trim())}/oauth2/v2.0/token`;
  return async (nowMs) => {
    const { secret, form } = prove();
    const request = formRequest(path, {
      grant_type: 'client_credentials',
      client_id: env.AZURE_CLIENT_ID!.trim(),
      ...form,
      scope: `${RESOURCE}.default`,
    });
    return accessTokenOf(what, jsonOf(what, await send(what, authority, request), [secret]), nowMs);
  };
}

/** Container Apps and App Service set IDENTITY_HEADER. Without it, the endpoint is a VM's metadata service. */
function managedIdentity(env: Environment, send: Send): CredentialSource<AccessToken> {
  const endpoint = parseHttpUrl('IDENTITY_ENDPOINT', env.IDENTITY_ENDPOINT!);
  const secret = env.IDENTITY_HEADER?.trim() ?? '';
  if (!isHeaderValue(secret)) throw new StoreSettingError('IDENTITY_HEADER is not one line of ASCII');
  const query = encodeQuery({
    'api-version': secret === '' ? '2018-02-01' : '2019-08-01',
    resource: RESOURCE,
    ...(env.AZURE_CLIENT_ID && { client_id: env.AZURE_CLIENT_ID }),
  });
  const headers: Record<string, string> =
    secret === '' ? { metadata: 'true' } : { 'x-identity-header': secret };
  const request = getRequest(`${endpoint.pathname}?${query}`, headers);
  const what = 'requesting a token for the managed identity';
  return async (nowMs) => {
    const response = await send(what, endpoint, request);
    if (UPDATING_STATUSES.includes(response.status)) {
      throw new StoreError('unknown', errorOf(what, response, [secret]).message);
    }
    return accessTokenOf(what, jsonOf(what, response, [secret]), nowMs);
  };
}
