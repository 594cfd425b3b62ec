// The keys, tasks and payload previews of jobs. Records are read with the viewer's permissions, once while
// they stay listed.
import { credentials, Failure, logPath, request } from '../api.ts';
import { element, small } from '../dom.ts';
import { visible } from '../format.ts';
import { bytesOf, type Encoded, hexOf, isText } from '../value.ts';
import type { RecordPlace } from './list.ts';
import type { Content, RecordList } from './responses.ts';

const TEXT_LENGTH_MAX = 200;
const BINARY_SIZE_MAX = 48;

export const NO_PERMISSION = 'Viewing keys, tasks and payloads requires the read permission.';

export function shortText(text: string): string {
  return visible(text.slice(0, TEXT_LENGTH_MAX)) + (text.length > TEXT_LENGTH_MAX ? '…' : '');
}

export function headerOf({ headers }: Content, name: string): Encoded | undefined {
  return headers?.find(([other]) => other === name)?.[1];
}

export function previewOf({ value }: Content): Element {
  if (value === null) return small('no value');
  if (value === '') return small('empty');
  if (isText(value)) {
    const text = shortText(value);
    return element('code', { title: text }, text);
  }
  const bytes = bytesOf(value);
  const hex = hexOf(bytes.subarray(0, BINARY_SIZE_MAX)) + (bytes.length > BINARY_SIZE_MAX ? '…' : '');
  return element('code', {}, element('mark', {}, 'binary'), hex);
}

/** Sends requests that need `consume`. A denied one is not repeated, because each denial is audited. */
export class PayloadAccess {
  #denials = new Map<string, Failure>();

  async request<Result extends object>(log: string, rest: string): Promise<Result | Failure> {
    const key = JSON.stringify([log, credentials()]);
    const result = this.#denials.get(key) ?? (await request<Result>(logPath(log) + rest));
    if (result instanceof Failure && result.needsToken) this.#denials.set(key, result);
    return result;
  }
}

const keyOf = ({ log, offset }: RecordPlace): string => JSON.stringify([log, offset, credentials()]);

export interface JobRecord {
  readonly preview: Element;
  readonly key?: Encoded | undefined;
  readonly task?: Encoded | undefined;
  readonly enqueuedAt?: number;
  readonly isDeleted?: boolean;
}

export interface JobRecords {
  readonly records: readonly JobRecord[];
  /** True if the viewer may not read some of the records. */
  readonly isDenied: boolean;
}

type Cache = Map<string, JobRecord>;

export class Previews {
  readonly #access = new PayloadAccess();
  #cache: Cache = new Map();

  async load(places: readonly RecordPlace[]): Promise<JobRecords> {
    const cache = new Map([...this.#cache].filter(([key]) => places.some((place) => keyOf(place) === key)));
    this.#cache = cache;
    const [first = [], ...others] = runsOf(places.filter((place) => !cache.has(keyOf(place))));
    // The first read goes alone, so that a missing permission causes only one denial.
    const failures = [await this.#read(first, cache)];
    failures.push(...(await Promise.all(others.map((run) => this.#read(run, cache)))));
    const isDenied = failures.some((failure) => failure?.needsToken);
    const records = places.map((place) => {
      const record = cache.get(keyOf(place)) ?? { preview: small(isDenied ? 'hidden' : 'unavailable') };
      return { ...record, preview: record.preview.cloneNode(true) as Element };
    });
    return { records, isDenied };
  }

  async #read(run: readonly RecordPlace[], cache: Cache): Promise<Failure | null> {
    for (const [i, place] of run.entries()) {
      if (cache.has(keyOf(place))) continue;
      const { log, offset, role } = place;
      const page = await this.#access.request<RecordList>(
        log,
        `/records?from=${offset}&limit=${run.length - i}`,
      );
      if (page instanceof Failure) {
        if (page.status !== 410) return page;
        cache.set(keyOf(place), { preview: small('deleted'), isDeleted: true });
        continue;
      }
      for (const record of page.records) {
        cache.set(keyOf({ log, offset: record.offset }), {
          preview: previewOf(record),
          key: record.key,
          task: headerOf(record, 'task'),
          enqueuedAt: role === 'dead job' ? Number(headerOf(record, 'dead-append-time')) : record.appendTime,
        });
      }
    }
    return null;
  }
}

/** Groups consecutive records, which one request can read. */
function runsOf(places: readonly RecordPlace[]): RecordPlace[][] {
  const runs: RecordPlace[][] = [];
  for (const place of places.toSorted((a, b) => a.log.localeCompare(b.log) || a.offset - b.offset)) {
    const last = runs.at(-1)?.at(-1);
    if (last?.log === place.log && last.offset + 1 === place.offset) runs.at(-1)!.push(place);
    else runs.push([place]);
  }
  return runs;
}
