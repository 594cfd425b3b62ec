// The calls of an object store as requests to the JSON API of Google Cloud Storage.
import { randomUUID } from 'node:crypto';
import type { CreateOutcome, StoredObject, StoreError } from '../../store.ts';
import {
  type Call,
  type Client,
  digestOf,
  readConfiguration,
  type StoreRequest,
  type StoreResponse,
} from '../http/client.ts';
import { asObject, type JsonObject, parseError, parseJson } from '../http/errors.ts';
import type { ExpiryRule } from '../http/expiry.ts';
import type { Page, PageRequest } from '../http/pages.ts';
import { PAGE_SIZE_MAX, type StoreApi } from '../http/store.ts';
import { encodeComponent } from '../http/url.ts';
import type { ListedVersion } from '../http/versions.ts';
import { parseRules } from './lifecycle.ts';

/** The storage class is not needed: objects of every class, including ARCHIVE, can be read immediately. */
const LISTED_FIELDS = 'kind,nextPageToken,items(name,size,timeCreated)';
const VERSION_FIELDS = 'kind,nextPageToken,items(name,generation,timeDeleted,softDeleteTime)';

export class GcsApi implements StoreApi {
  readonly name = 'Google Cloud Storage';
  readonly client: Client;
  readonly versionListings = [this.#listVersions.bind(this), this.#listSoftDeleted.bind(this)];
  readonly #bucketPath: string;
  readonly #objectsPath: string;
  readonly #uploadPath: string;
  /** True after the first successful listing. */
  #bucketExists = false;

  constructor(client: Client, basePath: string, bucket: string) {
    this.client = client;
    this.#bucketPath = `${basePath}/storage/v1/b/${bucket}`;
    this.#objectsPath = `${this.#bucketPath}/o`;
    this.#uploadPath = `${basePath}/upload/storage/v1/b/${bucket}/o`;
  }

  async create(call: Call, key: string, body: Buffer): Promise<CreateOutcome | StoreError> {
    const query = { uploadType: 'multipart', ifGenerationMatch: '0' };
    const upload = await multipartOf(key, body);
    const response = await this.client.send(call, {
      method: 'POST',
      path: this.#uploadPath,
      query,
      ...upload,
    });
    // A violation of an organization's policy has the same status, and can have the same reason.
    if (response.status === 412) return response.error();
    if (response.status === 200 && parseJson(response.body.toString())?.name === key) return 'created';
    throw response.error();
  }

  async get(call: Call, key: string): Promise<Uint8Array | null> {
    const request: StoreRequest = { method: 'GET', path: this.#pathOf(key), query: { alt: 'media' } };
    let response = await this.client.send(call, request);
    if (response.status === 404) {
      if (await this.#isAbsent(call, key, response)) return null;
      // The object was created between the download and the listing.
      response = await this.client.send(call, request);
    }
    if (response.status === 200 && response.headers['x-goog-generation'] !== undefined) return response.body;
    throw response.error();
  }

  async delete(call: Call, key: string, generation?: string): Promise<void> {
    const version = generation === undefined ? {} : { query: { generation } };
    const response = await this.client.send(call, { method: 'DELETE', path: this.#pathOf(key), ...version });
    if (response.status === 204 || response.status === 200) return;
    if (response.status !== 404 || !(await this.#isAbsent(call, key, response))) throw response.error();
  }

  async listPage(call: Call, request: PageRequest): Promise<Page | null> {
    return this.#pageOf(await this.#list(call, request, { fields: LISTED_FIELDS }), objectOf);
  }

  async expiryRules(call: Call): Promise<ExpiryRule[]> {
    const request = { path: this.#bucketPath, query: { fields: 'lifecycle' } };
    const metadata = await readConfiguration(this.client, call, request);
    return parseRules(metadata, this.client.dateMs() ?? Date.now());
  }

  async #listVersions(call: Call, request: PageRequest): Promise<Page<ListedVersion> | null> {
    return this.#pageOf(
      await this.#list(call, request, { fields: VERSION_FIELDS, versions: 'true' }),
      versionOf,
    );
  }

  async #listSoftDeleted(call: Call, request: PageRequest): Promise<Page<ListedVersion> | null> {
    const response = await this.#list(call, request, { fields: VERSION_FIELDS, softDeleted: 'true' });
    // Google rejects this listing if the bucket has no soft delete policy.
    if (response.status === 400 && request.token === null) return { objects: [], token: null };
    return this.#pageOf(response, versionOf);
  }

  #list(
    call: Call,
    { prefix, after, token }: PageRequest,
    parameters: Readonly<Record<string, string>>,
  ): Promise<StoreResponse> {
    const query: Record<string, string> = { prefix, ...parameters };
    // startOffset is inclusive. The caller drops that key.
    if (after !== undefined) query.startOffset = after;
    if (token !== null) query.pageToken = token;
    return this.client.send(call, { method: 'GET', path: this.#objectsPath, query });
  }

  #pageOf<Item>(response: StoreResponse, itemOf: (item: JsonObject) => Item): Page<Item> | null {
    if (response.status !== 200) throw response.error();
    const { kind, items = [], nextPageToken = '' } = parseJson(response.body.toString()) ?? {};
    if (kind !== 'storage#objects' || !Array.isArray(items) || typeof nextPageToken !== 'string') return null;
    this.#bucketExists = true;
    return { objects: items.map(asObject).map(itemOf), token: nextPageToken || null };
  }

  /**
   * A missing object and a missing bucket have the same status and code, and the message is not part of the
   * API. A listing decides, unless the bucket is known to exist and the message is the usual one.
   */
  async #isAbsent(call: Call, key: string, notFound: StoreResponse): Promise<boolean> {
    if (this.#bucketExists && parseError(notFound).detail.startsWith('No such object')) return true;
    const listing: Call = { ...call, operation: 'list', responseSizeMax: PAGE_SIZE_MAX };
    const page = await this.listPage(listing, { prefix: key, after: undefined, token: null });
    // The key itself would sort first, but an empty page with a token proves nothing.
    if (page === null || (page.objects.length === 0 && page.token !== null)) throw notFound.error();
    return page.objects.every((object) => object.key !== key);
  }

  #pathOf(key: string): string {
    return `${this.#objectsPath}/${encodeComponent(key)}`;
  }
}

/** A multipart upload carries the checksum, so the store rejects a damaged body before it creates the object. */
async function multipartOf(name: string, data: Buffer): Promise<Pick<StoreRequest, 'headers' | 'body'>> {
  const md5Hash = (await digestOf('md5', data)).toString('base64');
  const metadata = JSON.stringify({ name, md5Hash, cacheControl: 'no-store' });
  const boundary = randomUUID();
  const partHead = (type: string): string => `--${boundary}\r\nContent-Type: ${type}\r\n\r\n`;
  const head = `${partHead('application/json; charset=UTF-8')}${metadata}\r\n${partHead('application/octet-stream')}`;
  return {
    headers: { 'content-type': `multipart/related; boundary=${boundary}` },
    body: Buffer.concat([Buffer.from(head), data, Buffer.from(`\r\n--${boundary}--\r\n`)]),
  };
}

function objectOf({ name, size, timeCreated }: JsonObject): StoredObject {
  return { key: stringOf(name), size: Number(size), modifiedMs: Date.parse(String(timeCreated)) };
}

function versionOf({ name, generation, timeDeleted, softDeleteTime }: JsonObject): ListedVersion {
  // An emulator writes the year 1 instead of omitting a time.
  const isSet = (time: unknown): boolean => Date.parse(stringOf(time)) > 0;
  const state = isSet(softDeleteTime) ? 'soft-deleted' : isSet(timeDeleted) ? 'old' : 'current';
  return { key: stringOf(name), id: stringOf(generation), state };
}

function stringOf(value: unknown): string {
  return typeof value === 'string' ? value : '';
}
