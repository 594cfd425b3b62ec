// A service on loopback whose responses a test scripts, and stores that never read this process's environment.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { openStore } from '../../../../src/features/bucket/stores/open.ts';
import { temporaryFolder } from '../../../support/sidecar.ts';

export const closers: (() => void)[] = [];

export function closeAll(): void {
  for (const close of closers.splice(0)) close();
}

export type Response = readonly [status: number, body: string | object, headers?: Record<string, string>];

export interface Received extends Pick<IncomingMessage, 'method' | 'headers'> {
  readonly url: string;
  readonly query: Record<string, string>;
  readonly form: Record<string, string>;
}

export const EMPTY_GCS: Response = [200, { kind: 'storage#objects' }];
export const EMPTY_AZURE: Response = [200, '<EnumerationResults><Blobs/><NextMarker/></EnumerationResults>'];
export const EMPTY_S3: Response = [
  200,
  '<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>',
];
export const TOKEN: Response = [200, { access_token: 'issued-token', expires_in: 3599 }];
export const KEYS = { AWS_ACCESS_KEY_ID: 'dummy-id', AWS_SECRET_ACCESS_KEY: 'dummy-secret' };
export const AZURE_KEY = { AZURE_STORAGE_KEY: 'ZHVtbXk=' };

export function xmlError(status: number, code: string): Response {
  return [status, `<Error><Code>${code}</Code></Error>`];
}

export async function mock(respond: Response | ((request: Received) => Response)) {
  const requests: Received[] = [];
  const server: Server = createServer(async (request, response) => {
    const form = Object.fromEntries(new URLSearchParams(await text(request)));
    const query = Object.fromEntries(new URLSearchParams(request.url!.split('?')[1]));
    requests.push({ method: request.method, url: request.url!, headers: request.headers, query, form });
    const [status, body, headers] = typeof respond === 'function' ? respond(requests.at(-1)!) : respond;
    response.writeHead(status, headers).end(typeof body === 'string' ? body : JSON.stringify(body));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  closers.push(() => server.close().closeAllConnections());
  return { server, requests, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

/** Every host name resolves to loopback. */
export async function open(url: string, env: Record<string, string>) {
  const files = { AWS_CONFIG_FILE: '/dev/null', AWS_SHARED_CREDENTIALS_FILE: '/dev/null' };
  const store = await openStore(url, { ...files, ...env }, { lookUp: async () => ['127.0.0.1'] });
  closers.push(store.close);
  return store;
}

export const openS3 = (endpoint: string) => open('s3://acme/x', { ...KEYS, AWS_ENDPOINT_URL: endpoint });
export const openGcs = (endpoint: string, env = {}) =>
  open('gs://acme/x', { STORAGE_EMULATOR_HOST: endpoint, ...env });
export const openAzure = (endpoint: string, env = {}) =>
  open('az://acme/x', { AZURE_STORAGE_ACCOUNT: 'account', AZURE_STORAGE_SERVICE_ENDPOINT: endpoint, ...env });

export function fileWith(contents: string): string {
  const path = join(temporaryFolder(), 'credentials');
  writeFileSync(path, contents);
  return path;
}
