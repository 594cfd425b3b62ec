// Gets credentials for S3 from variables, a web identity, the shared files, a container's agent or an EC2
// instance's role, in that order. Only the first source that is configured is used.
//
// Invariant: no host is contacted unless a variable leads to it. The EC2 metadata service has no default address.
import { hostOf } from '../../../../outbound/dial.ts';
import { isLoopback } from '../../../../text/units.ts';
import { StoreError } from '../../store.ts';
import type { CredentialSource } from '../http/credentials.ts';
import { errorDocumentOf, errorOf, type JsonObject, quoteOf } from '../http/errors.ts';
import { type Environment, parseHttpUrl, readNamedFile, StoreSettingError } from '../http/settings.ts';
import { formRequest, getRequest, isHeaderValue, jsonOf } from '../http/tokens.ts';
import type { CredentialRoutes, Send } from '../http/transport.ts';
import { basePathOf, encodeComponent } from '../http/url.ts';
import { textOf } from '../http/xml.ts';
import { stsEndpoint } from './location.ts';
import { type Profile, readProfile } from './profile.ts';
import type { Credentials } from './signature.ts';

const EC2_ENDPOINT_VARIABLE = 'AWS_EC2_METADATA_SERVICE_ENDPOINT';
const EC2_SESSION_SECONDS = 300;
const ECS_AGENT = '169.254.170.2';
/**
 * The addresses of the ECS and EKS Pod Identity agents, which run on the container's own host and do not
 * support TLS.
 */
const AGENTS = [ECS_AGENT, '169.254.170.23', 'fd00:ec2::23'];
/**
 * Unsupported profile settings. If a profile has one of them, its static keys are not the intended
 * credentials.
 */
const UNSUPPORTED = ['role_arn', 'credential_process', 'sso_session', 'sso_start_url'];

/** Throws StoreSettingError. */
export function chooseSource(
  env: Environment,
  profile: Profile,
  routes: CredentialRoutes,
): CredentialSource<Credentials> {
  if (env.AWS_ACCESS_KEY_ID || env.AWS_SECRET_ACCESS_KEY) {
    const keys = [env.AWS_ACCESS_KEY_ID, env.AWS_SECRET_ACCESS_KEY, env.AWS_SESSION_TOKEN];
    const credentials = checked('AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY', keys);
    return async () => credentials;
  }
  if (env.AWS_WEB_IDENTITY_TOKEN_FILE) {
    if (!env.AWS_ROLE_ARN) throw new StoreSettingError('AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN');
    const endpoint = stsEndpoint(env, profile);
    return () => fromWebIdentity(endpoint, env, routes.remote);
  }
  const unsupported = UNSUPPORTED.find((name) => profile.has(name));
  if (unsupported !== undefined) {
    throw new StoreSettingError(
      `the profile uses ${unsupported}, which sidelog does not support; ` +
        'set the variables that "aws configure export-credentials --format env" prints',
    );
  }
  if (profile.has('aws_access_key_id')) return async () => fromProfile(readProfile(env));
  const agent = agentUrl(env);
  if (agent !== null) return () => fromAgent(agent, env, routes.local);
  const metadataService = metadataServiceUrl(env);
  if (metadataService !== null) return () => fromInstanceRole(metadataService, routes.local);
  throw new StoreSettingError(
    'no credentials for the bucket: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or give ' +
      `the container a role; for the role of an EC2 instance, set ${EC2_ENDPOINT_VARIABLE}=http://169.254.169.254 ` +
      'and leave AWS_EC2_METADATA_DISABLED unset',
  );
}

function metadataServiceUrl(env: Environment): URL | null {
  const text = env[EC2_ENDPOINT_VARIABLE];
  if (!text || env.AWS_EC2_METADATA_DISABLED?.toLowerCase() === 'true') return null;
  return parseHttpUrl(EC2_ENDPOINT_VARIABLE, text);
}

/** Null if no variable names an agent. Throws StoreSettingError. */
export function agentUrl(env: Environment): URL | null {
  const { AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: path, AWS_CONTAINER_CREDENTIALS_FULL_URI: full } = env;
  if (path) {
    if (path.startsWith('/')) return new URL(`http://${ECS_AGENT}${path}`);
    throw new StoreSettingError('AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: expected a path that begins with /');
  }
  if (!full) return null;
  const url = URL.canParse(full) ? new URL(full) : null;
  if (url?.protocol === 'https:') return url;
  if (url?.protocol === 'http:' && (isLoopback(hostOf(url)) || AGENTS.includes(hostOf(url)))) return url;
  throw new StoreSettingError(
    'AWS_CONTAINER_CREDENTIALS_FULL_URI: expected an https URL, or one of loopback or of the agent of ECS or EKS',
  );
}

function fromProfile(profile: Profile): Credentials {
  const names = ['aws_access_key_id', 'aws_secret_access_key', 'aws_session_token'];
  const keys = names.map((name) => profile.get(name));
  return checked('the profile', keys);
}

async function fromWebIdentity(endpoint: URL, env: Environment, send: Send): Promise<Credentials> {
  const what = 'exchanging the web identity for credentials';
  // Read the file each time, because the platform replaces it before the token expires.
  const token = readNamedFile('AWS_WEB_IDENTITY_TOKEN_FILE', env.AWS_WEB_IDENTITY_TOKEN_FILE!).trim();
  const request = formRequest(endpoint.pathname, {
    Action: 'AssumeRoleWithWebIdentity',
    Version: '2011-06-15',
    RoleArn: env.AWS_ROLE_ARN!,
    RoleSessionName: env.AWS_ROLE_SESSION_NAME || 'sidelog',
    WebIdentityToken: token,
  });
  const response = await send(what, endpoint, request);
  if (response.status !== 200) throw errorOf(what, response, [token]);
  const names = ['AccessKeyId', 'SecretAccessKey', 'SessionToken', 'Expiration'];
  const fields = names.map((name) => textOf(response.body.toString(), name));
  return checked(`the response of ${endpoint.host}`, fields);
}

async function fromAgent(url: URL, env: Environment, send: Send): Promise<Credentials> {
  const what = "asking the container's agent for credentials";
  const { AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: file, AWS_CONTAINER_AUTHORIZATION_TOKEN: given = '' } = env;
  const token = (file ? readNamedFile('AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE', file) : given).trim();
  if (!isHeaderValue(token)) {
    throw new StoreSettingError("the container's authorization token is not one line of ASCII");
  }
  const request = getRequest(url.pathname + url.search, token === '' ? {} : { authorization: token });
  const json = jsonOf(what, await send(what, url, request), [token]);
  return fromJson("the response of the container's agent", json);
}

/** Uses IMDSv2: a session token authorizes the requests for the role's name and for its credentials. */
async function fromInstanceRole(service: URL, send: Send): Promise<Credentials> {
  const what = "requesting the EC2 instance's role";
  const base = `${basePathOf(service)}/latest`;
  const session = await openMetadataSession(what, service, `${base}/api/token`, send);
  const headers = { 'x-aws-ec2-metadata-token': session };
  const rolesPath = `${base}/meta-data/iam/security-credentials/`;
  const roles = await send(what, service, getRequest(rolesPath, headers));
  if (roles.status !== 200) {
    throw errorOf(
      what,
      roles,
      [session],
      roles.status === 404 ? 'attach an IAM role to the instance' : undefined,
    );
  }
  const [role = ''] = roles.body.toString().trim().split(/\s/);
  // Role names may contain these characters, which the service expects unescaped.
  const name = /^[\w+=,.@-]+$/.test(role) ? role : encodeComponent(role);
  const response = await send(what, service, getRequest(rolesPath + name, headers));
  const json = jsonOf(what, response, [session]);
  // The service reports a role that it cannot assume with status 200.
  if (typeof json.Code === 'string' && json.Code !== 'Success') {
    throw new StoreError('refused', `${what}: ${quoteOf(errorDocumentOf(json), [session])}`);
  }
  return { ...fromJson('the response of the EC2 metadata service', json), outlivesExpiry: true };
}

async function openMetadataSession(what: string, service: URL, path: string, send: Send): Promise<string> {
  const request = getRequest(path, { 'x-aws-ec2-metadata-token-ttl-seconds': String(EC2_SESSION_SECONDS) });
  const response = await send(what, service, { ...request, method: 'PUT' }).catch((error: StoreError) => {
    const remedy = "in a container, the instance's metadata hop limit must be at least 2";
    throw new StoreError(error.failure, `${error.message}; ${remedy}`);
  });
  if (response.status !== 200) throw errorOf(what, response, []);
  const session = response.body.toString().trim();
  if (isHeaderValue(session)) return session;
  throw new StoreError('unknown', `${what}: the response is not a session token`);
}

function fromJson(
  source: string,
  { AccessKeyId, SecretAccessKey, Token, Expiration }: JsonObject,
): Credentials {
  return checked(source, [AccessKeyId, SecretAccessKey, Token, Expiration]);
}

/**
 * Validates `fields` and builds credentials from them. The fields are the access key, secret key, session
 * token and expiry; the last two are optional.
 */
function checked(source: string, fields: readonly unknown[]): Credentials {
  const texts = fields.map((field) => (typeof field === 'string' ? field.trim() : ''));
  const [accessKeyId, secretAccessKey, sessionToken = '', expiry = ''] = texts;
  if (!accessKeyId || !secretAccessKey) {
    throw new StoreSettingError(`${source}: expected both an access key and a secret key`);
  }
  if (/[^!-~]/.test(accessKeyId + sessionToken)) {
    throw new StoreSettingError(`${source}: the access key or the session token has a space or is not ASCII`);
  }
  const expiresMs = Date.parse(expiry) || undefined;
  return { accessKeyId, secretAccessKey, sessionToken: sessionToken || undefined, expiresMs };
}
