// The four calls of an object store as S3 requests.
import { ArchivedError, type CreateOutcome } from '../../store.ts';
import { type Call, type Client, digestOf, type StoreResponse } from '../http/client.ts';
import { parseError } from '../http/errors.ts';
import type { Page, PageRequest, StoreApi } from '../http/store.ts';
import { encodePath } from '../http/url.ts';
import { elementsOf, textOf } from '../http/xml.ts';

/** GLACIER_IR is not listed, because its objects can be read immediately. */
const OFFLINE_CLASSES = ['GLACIER', 'DEEP_ARCHIVE'];

export class S3Api implements StoreApi {
  readonly name = 'an S3 store';
  readonly client: Client;
  readonly #bucketPath: string;

  constructor(client: Client, bucketPath: string) {
    this.client = client;
    this.#bucketPath = bucketPath;
  }

  async create(call: Call, key: string, body: Buffer): Promise<CreateOutcome> {
    const headers = {
      'content-type': 'application/octet-stream',
      'content-md5': (await digestOf('md5', body)).toString('base64'),
      'if-none-match': '*',
      'x-amz-content-sha256': (await digestOf('sha256', body)).toString('hex'),
    };
    const response = await this.client.send(call, { method: 'PUT', path: this.#pathOf(key), headers, body });
    if (response.status === 412) return 'exists';
    if (response.status === 200 && response.headers.etag !== undefined) return 'created';
    throw response.error();
  }

  async get(call: Call, key: string): Promise<Uint8Array | null> {
    const response = await this.client.send(call, { method: 'GET', path: this.#pathOf(key) });
    if (response.status === 200 && response.headers.etag !== undefined) return response.body;
    if (isAbsent(response)) return null;
    if (parseError(response).code === 'InvalidObjectState') throw new ArchivedError(response.error().message);
    throw response.error();
  }

  async delete(call: Call, key: string): Promise<void> {
    const response = await this.client.send(call, { method: 'DELETE', path: this.#pathOf(key) });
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

  #pathOf(key: string): string {
    return `${this.#bucketPath}/${encodePath(key)}`;
  }
}

function isAbsent(response: StoreResponse): boolean {
  return response.status === 404 && parseError(response).code === 'NoSuchKey';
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
