// The four calls of an object store as requests to the JSON API of Google Cloud Storage.
import { randomUUID } from 'node:crypto';
import type { CreateOutcome } from '../../store.ts';
import { type Call, type Client, digestOf, type StoreRequest, type StoreResponse } from '../http/client.ts';
import { asObject, parseError, parseJson } from '../http/errors.ts';
import { PAGE_SIZE_MAX, type Page, type PageRequest, type StoreApi } from '../http/store.ts';
import { encodeComponent } from '../http/url.ts';

/** The storage class is not needed: objects of every class, including ARCHIVE, can be read immediately. */
const LISTED_FIELDS = 'kind,nextPageToken,items(name,size,timeCreated)';

export class GcsApi implements StoreApi {
  readonly name = 'Google Cloud Storage';
  readonly client: Client;
  readonly #objectsPath: string;
  readonly #uploadPath: string;
  /** True after the first successful listing. */
  #bucketExists = false;

  constructor(client: Client, basePath: string, bucket: string) {
    this.client = client;
    this.#objectsPath = `${basePath}/storage/v1/b/${bucket}/o`;
    this.#uploadPath = `${basePath}/upload/storage/v1/b/${bucket}/o`;
  }

  async create(call: Call, key: string, body: Buffer): Promise<CreateOutcome> {
    const query = { uploadType: 'multipart', ifGenerationMatch: '0' };
    const upload = await multipartOf(key, body);
    const response = await this.client.send(call, {
      method: 'POST',
      path: this.#uploadPath,
      query,
      ...upload,
    });
    if (response.status === 412) return 'exists';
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

  async delete(call: Call, key: string): Promise<void> {
    const response = await this.client.send(call, { method: 'DELETE', path: this.#pathOf(key) });
    if (response.status === 204 || response.status === 200) return;
    if (response.status !== 404 || !(await this.#isAbsent(call, key, response))) throw response.error();
  }

  async listPage(call: Call, { prefix, after, token }: PageRequest): Promise<Page | null> {
    const query: Record<string, string> = { prefix, fields: LISTED_FIELDS };
    // startOffset is inclusive. The caller drops that key.
    if (after !== undefined) query.startOffset = after;
    if (token !== null) query.pageToken = token;
    const response = await this.client.send(call, { method: 'GET', path: this.#objectsPath, query });
    if (response.status !== 200) throw response.error();
    const page = parsePage(response.body.toString());
    if (page !== null) this.#bucketExists = true;
    return page;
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

function parsePage(text: string): Page | null {
  const { kind, items = [], nextPageToken = '' } = parseJson(text) ?? {};
  if (kind !== 'storage#objects' || !Array.isArray(items) || typeof nextPageToken !== 'string') return null;
  const objects = items.map(asObject).map(({ name, size, timeCreated }) => ({
    key: typeof name === 'string' ? name : '',
    size: Number(size),
    modifiedMs: Date.parse(String(timeCreated)),
  }));
  return { objects, token: nextPageToken || null };
}
