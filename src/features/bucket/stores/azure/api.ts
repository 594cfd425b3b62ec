// The calls of an object store as requests to Azure Blob Storage. Every object is a block blob.
import { ArchivedError, type CreateOutcome, type StoredObject, StoreError } from '../../store.ts';
import { type Call, type Client, digestOf, type StoreResponse } from '../http/client.ts';
import { parseError } from '../http/errors.ts';
import type { ExpiryRule } from '../http/expiry.ts';
import type { Page, PageRequest } from '../http/pages.ts';
import type { StoreApi } from '../http/store.ts';
import type { ListedVersion } from '../http/versions.ts';
import { encodePath } from '../http/url.ts';
import { elementsOf, textOf } from '../http/xml.ts';

/** A test of `startFrom` can also fail because its blob was deleted meanwhile, so it is repeated. */
const START_FROM_TESTS_MAX = 3;

export class AzureApi implements StoreApi {
  readonly name = 'Azure Blob Storage';
  readonly client: Client;
  readonly versionListings = [this.#listVersions.bind(this)];
  readonly #containerPath: string;
  /** OneLake returns an empty listing for `startFrom`, so the parameter is used only after it has passed a test. */
  #supportsStartFrom = false;
  #startFromTests = 0;

  constructor(client: Client, containerPath: string) {
    this.client = client;
    this.#containerPath = containerPath;
  }

  async create(call: Call, key: string, body: Buffer): Promise<CreateOutcome> {
    const headers = {
      'content-type': 'application/octet-stream',
      'content-md5': (await digestOf('md5', body)).toString('base64'),
      'if-none-match': '*',
      'x-ms-blob-type': 'BlockBlob',
    };
    const response = await this.client.send(call, { method: 'PUT', path: this.#pathOf(key), headers, body });
    if (response.status === 201 && response.headers.etag !== undefined) return 'created';
    // Other errors, such as a lease or a container that is being deleted, have these statuses too.
    if (isError(response, 409, 'BlobAlreadyExists') || isError(response, 412, 'ConditionNotMet'))
      return 'exists';
    if (isArchived(response)) return 'exists';
    throw response.error();
  }

  async get(call: Call, key: string): Promise<Uint8Array | null> {
    const response = await this.client.send(call, { method: 'GET', path: this.#pathOf(key) });
    if (response.status === 200 && response.headers['x-ms-blob-type'] !== undefined) return response.body;
    if (isError(response, 404, 'BlobNotFound')) return null;
    if (isArchived(response)) throw new ArchivedError(response.error().message);
    throw response.error();
  }

  async delete(call: Call, key: string, versionid?: string): Promise<void> {
    const version = versionid === undefined ? {} : { query: { versionid } };
    const response = await this.client.send(call, { method: 'DELETE', path: this.#pathOf(key), ...version });
    // Unlike other conflicts, a retention policy or a legal hold does not end before a retry.
    if (parseError(response).code.startsWith('BlobImmutable'))
      throw new StoreError('refused', response.error().message);
    if (response.status !== 202 && !isError(response, 404, 'BlobNotFound')) throw response.error();
  }

  async listPage(call: Call, request: PageRequest): Promise<Page | null> {
    const page = pageOf(await this.#list(call, request), objectOf);
    const key = page?.objects[0]?.key;
    if (key !== undefined && !this.#supportsStartFrom && this.#startFromTests < START_FROM_TESTS_MAX) {
      await this.#testStartFrom(call, key);
    }
    return page;
  }

  /** Only Azure's management API shows a lifecycle policy, and sidelog has no credentials for that API. */
  async expiryRules(): Promise<ExpiryRule[]> {
    return [];
  }

  async #listVersions(call: Call, request: PageRequest): Promise<Page<ListedVersion> | null> {
    const response = await this.#list(call, request, { include: 'deleted,versions' });
    if (response.status !== 400) return pageOf(response, versionOf);
    // An account with a hierarchical namespace has soft delete, but no versions.
    return pageOf(await this.#list(call, request, { include: 'deleted' }), versionOf);
  }

  /** Lists the folder of a blob that exists, starting just before its key. */
  async #testStartFrom(call: Call, key: string): Promise<void> {
    this.#startFromTests++;
    const request = { prefix: key.slice(0, key.lastIndexOf('/') + 1), after: undefined, token: null };
    const response = await this.#list(call, request, { startFrom: key.replace(/.$/su, '') });
    const page = response.status === 200 ? pageOf(response, objectOf) : null;
    if (page?.objects.some((object) => object.key === key)) this.#supportsStartFrom = true;
  }

  #list(
    call: Call,
    { prefix, after, token }: PageRequest,
    parameters: Readonly<Record<string, string>> = {},
  ): Promise<StoreResponse> {
    const query: Record<string, string> = {
      restype: 'container',
      comp: 'list',
      maxresults: '1000',
      ...parameters,
    };
    if (prefix !== '') query.prefix = prefix;
    if (token !== null) query.marker = token;
    // startFrom is inclusive, and an emulator ignores it. The caller drops the keys up to `after`.
    else if (after && this.#supportsStartFrom) query.startFrom = after;
    return this.client.send(call, { method: 'GET', path: this.#containerPath, query });
  }

  #pathOf(key: string): string {
    return `${this.#containerPath}/${encodePath(key)}`;
  }
}

function isError(response: StoreResponse, status: number, code: string): boolean {
  return response.status === status && parseError(response).code === code;
}

function isArchived(response: StoreResponse): boolean {
  return isError(response, 409, 'BlobArchived') || isError(response, 409, 'BlobBeingRehydrated');
}

function pageOf<Item>(response: StoreResponse, itemOf: (blob: string) => Item): Page<Item> | null {
  if (response.status !== 200) throw response.error();
  const [result] = elementsOf(response.body.toString(), 'EnumerationResults');
  if (result === undefined) return null;
  // An account with a hierarchical namespace also lists its directories.
  const blobs = elementsOf(result, 'Blob').filter((blob) => textOf(blob, 'ResourceType') !== 'directory');
  return { objects: blobs.map(itemOf), token: textOf(result, 'NextMarker') || null };
}

function objectOf(blob: string): StoredObject {
  return {
    key: textOf(blob, 'Name') ?? '',
    size: Number(textOf(blob, 'Content-Length')),
    modifiedMs: Date.parse(textOf(blob, 'Last-Modified') ?? ''),
    ...(textOf(blob, 'AccessTier') === 'Archive' && { isArchived: true as const }),
  };
}

function versionOf(blob: string): ListedVersion {
  const [key, id] = [textOf(blob, 'Name') ?? '', textOf(blob, 'VersionId') ?? ''];
  if (textOf(blob, 'Deleted') === 'true') return { key, id, state: 'soft-deleted' };
  return { key, id, state: id === '' || textOf(blob, 'IsCurrentVersion') === 'true' ? 'current' : 'old' };
}
