// The four calls of an object store as requests to Azure Blob Storage. Every object is a block blob.
import { ArchivedError, type CreateOutcome, StoreError } from '../../store.ts';
import { type Call, type Client, digestOf, type StoreResponse } from '../http/client.ts';
import { parseError } from '../http/errors.ts';
import type { Page, PageRequest, StoreApi } from '../http/store.ts';
import { encodePath } from '../http/url.ts';
import { elementsOf, textOf } from '../http/xml.ts';

export class AzureApi implements StoreApi {
  readonly name = 'Azure Blob Storage';
  readonly client: Client;
  readonly #containerPath: string;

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

  async delete(call: Call, key: string): Promise<void> {
    const response = await this.client.send(call, { method: 'DELETE', path: this.#pathOf(key) });
    // Unlike other conflicts, a retention policy or a legal hold does not end before a retry.
    if (parseError(response).code.startsWith('BlobImmutable'))
      throw new StoreError('refused', response.error().message);
    if (response.status !== 202 && !isError(response, 404, 'BlobNotFound')) throw response.error();
  }

  /** A listing cannot start at a key, so the caller filters by `after`. */
  async listPage(call: Call, { prefix, token }: PageRequest): Promise<Page | null> {
    const query: Record<string, string> = { restype: 'container', comp: 'list', maxresults: '1000' };
    if (prefix !== '') query.prefix = prefix;
    if (token !== null) query.marker = token;
    const response = await this.client.send(call, { method: 'GET', path: this.#containerPath, query });
    if (response.status !== 200) throw response.error();
    return parsePage(response.body.toString());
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

function parsePage(xml: string): Page | null {
  const [result] = elementsOf(xml, 'EnumerationResults');
  if (result === undefined) return null;
  // An account with a hierarchical namespace also lists its directories.
  const blobs = elementsOf(result, 'Blob').filter((blob) => textOf(blob, 'ResourceType') !== 'directory');
  const objects = blobs.map((blob) => ({
    key: textOf(blob, 'Name') ?? '',
    size: Number(textOf(blob, 'Content-Length')),
    modifiedMs: Date.parse(textOf(blob, 'Last-Modified') ?? ''),
    ...(textOf(blob, 'AccessTier') === 'Archive' && { isArchived: true as const }),
  }));
  return { objects, token: textOf(result, 'NextMarker') || null };
}
