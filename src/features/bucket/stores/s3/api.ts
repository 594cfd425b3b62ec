// The calls of an object store as S3 requests.
import { ArchivedError, type CreateOutcome, type StoreError } from '../../store.ts';
import { type Call, type Client, digestOf, readConfiguration, type StoreResponse } from '../http/client.ts';
import { parseError } from '../http/errors.ts';
import type { ExpiryRule } from '../http/expiry.ts';
import type { Page, PageRequest } from '../http/pages.ts';
import type { StoreApi } from '../http/store.ts';
import type { ListedVersion } from '../http/versions.ts';
import { encodePath } from '../http/url.ts';
import { elementsOf, textOf } from '../http/xml.ts';
import { Lifecycle } from './lifecycle.ts';
import type { Location } from './location.ts';
import { isConsistentLocation, isTigris } from './tigris.ts';

/** GLACIER_IR is not listed, because its objects can be read immediately. */
const OFFLINE_CLASSES = ['GLACIER', 'DEEP_ARCHIVE'];

export class S3Api implements StoreApi {
  readonly name = 'an S3 store';
  readonly client: Client;
  readonly versionListings = [this.#listVersions.bind(this)];
  readonly #host: string;
  readonly #bucketPath: string;
  readonly #lifecycle = new Lifecycle();
  /** True once a response has named the version of an object. */
  #isVersioned = false;

  constructor(client: Client, { origin, path }: Location) {
    this.client = client;
    this.#host = origin.hostname;
    this.#bucketPath = path;
  }

  async create(call: Call, key: string, body: Buffer): Promise<CreateOutcome | StoreError> {
    const headers = {
      'content-type': 'application/octet-stream',
      'content-md5': (await digestOf('md5', body)).toString('base64'),
      'if-none-match': '*',
      'x-amz-content-sha256': (await digestOf('sha256', body)).toString('hex'),
    };
    const response = await this.client.send(call, { method: 'PUT', path: this.#pathOf(key), headers, body });
    if (response.status === 412)
      return parseError(response).code === 'PreconditionFailed' ? 'exists' : response.error();
    this.#acceptObject(key, response);
    return 'created';
  }

  async get(call: Call, key: string): Promise<Uint8Array | null> {
    const response = await this.client.send(call, { method: 'GET', path: this.#pathOf(key) });
    if (isAbsent(response)) return null;
    if (parseError(response).code === 'InvalidObjectState') throw new ArchivedError(response.error().message);
    this.#acceptObject(key, response);
    return response.body;
  }

  async delete(call: Call, key: string, versionId?: string): Promise<void> {
    const version = versionId === undefined ? {} : { query: { versionId } };
    const response = await this.client.send(call, { method: 'DELETE', path: this.#pathOf(key), ...version });
    if (response.status !== 204 && response.status !== 200 && !isAbsent(response)) throw response.error();
  }

  async listPage(call: Call, { prefix, after, token }: PageRequest): Promise<Page | null> {
    const query: Record<string, string> = { 'list-type': '2', prefix };
    if (token !== null) query['continuation-token'] = token;
    else if (after !== undefined) query['start-after'] = after;
    const response = await this.client.send(call, { method: 'GET', path: this.#bucketPath || '/', query });
    if (response.status !== 200) throw response.error();
    return parsePage(response.body.toString());
  }

  async expiryRules(call: Call): Promise<ExpiryRule[]> {
    return this.#lifecycle.rules(await this.#configuration(call, 'lifecycle'), this.#nowMs());
  }

  async isConsistentOnlyPerRegion(call: Call): Promise<boolean> {
    if (!isTigris(this.#host, this.client.server)) return false;
    return !isConsistentLocation(await this.#configuration(call, 'location'));
  }

  #configuration(call: Call, part: 'lifecycle' | 'location'): Promise<string> {
    return readConfiguration(this.client, call, { path: this.#bucketPath || '/', query: { [part]: '' } });
  }

  async #listVersions(
    call: Call,
    { prefix, after, token }: PageRequest,
  ): Promise<Page<ListedVersion> | null> {
    const query: Record<string, string> = { versions: '', prefix };
    if (token !== null) Object.assign(query, JSON.parse(token));
    else if (after !== undefined) query['key-marker'] = after;
    const response = await this.client.send(call, { method: 'GET', path: this.#bucketPath || '/', query });
    // A bucket without versions needs no permission for this listing, and its store need not implement it.
    const none = this.#isVersioned || token !== null ? null : { objects: [], token: null };
    if (response.status === 200) return parseVersions(response.body.toString()) ?? none;
    const error = response.error();
    if (none === null || error.failure !== 'refused') throw error;
    return none;
  }

  /** Throws StoreError unless the response is a success from the store. Notes what it says about the bucket. */
  #acceptObject(key: string, response: StoreResponse): void {
    const { etag, 'x-amz-version-id': version = 'null' } = response.headers;
    if (response.status !== 200 || etag === undefined) throw response.error();
    if (version !== 'null' && version !== '') this.#isVersioned = true;
    this.#lifecycle.learnFrom(key, response, this.#nowMs());
  }

  #nowMs(): number {
    return this.client.dateMs() ?? Date.now();
  }

  #pathOf(key: string): string {
    return `${this.#bucketPath}/${encodePath(key)}`;
  }
}

function isAbsent(response: StoreResponse): boolean {
  return response.status === 404 && ['NoSuchKey', 'NoSuchVersion'].includes(parseError(response).code);
}

function parsePage(xml: string): Page | null {
  const [result = ''] = elementsOf(xml, 'ListBucketResult');
  const objects = elementsOf(result, 'Contents').map((entry) => ({
    key: textOf(entry, 'Key') ?? '',
    size: Number(textOf(entry, 'Size')),
    modifiedMs: Date.parse(textOf(entry, 'LastModified') ?? ''),
    ...(OFFLINE_CLASSES.includes(textOf(entry, 'StorageClass') ?? '') && { isArchived: true as const }),
  }));
  const isTruncated = textOf(result, 'IsTruncated');
  if (isTruncated === 'false') return { objects, token: null };
  const token = textOf(result, 'NextContinuationToken');
  return isTruncated === 'true' && token ? { objects, token } : null;
}

/** The token is the JSON of the parameters that request the next page. */
function parseVersions(xml: string): Page<ListedVersion> | null {
  const [result = ''] = elementsOf(xml, 'ListVersionsResult');
  const versionOf = (entry: string, state: ListedVersion['state']): ListedVersion => ({
    key: textOf(entry, 'Key') ?? '',
    id: textOf(entry, 'VersionId') ?? '',
    state,
  });
  const objects = [
    ...elementsOf(result, 'Version').map((entry) =>
      versionOf(entry, textOf(entry, 'IsLatest') === 'false' ? 'old' : 'current'),
    ),
    ...elementsOf(result, 'DeleteMarker').map((entry) => versionOf(entry, 'delete-marker')),
  ];
  const isTruncated = textOf(result, 'IsTruncated');
  if (isTruncated === 'false') return { objects, token: null };
  const [key, id] = [textOf(result, 'NextKeyMarker'), textOf(result, 'NextVersionIdMarker') || undefined];
  const token = JSON.stringify({ 'key-marker': key, 'version-id-marker': id });
  return isTruncated === 'true' && key ? { objects, token } : null;
}
