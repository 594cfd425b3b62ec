// Shows one record in full. The record is fetched from the JSON API when it is opened, or on request if it is
// large.
import { fetchOfLog } from './api.ts';
import { COPY_TEXT, isTombstone, TOMBSTONE_TEXT } from './compaction.ts';
import { byId, type Child, element, facts, show, small } from './dom.ts';
import { counted, isoTime, number, size, visible } from './format.ts';
import type { Content } from './jobs/responses.ts';
import { queryOf } from './route.ts';
import type { RecordView } from './sight.ts';
import { bytesOf, type Encoded, hexOf, isText, render, SHOWN_SIZE_MAX, type View, viewsOf } from './value.ts';

const AUTOLOAD_SIZE_MAX = 2 * 1024 * 1024;
const HEADERS_SHOWN = 200;
/** The maximum characters shown of a key or header. A binary one shows a quarter as many bytes, in hex. */
const FIELD_LENGTH_MAX = 2048;

interface FullRecord extends Content {
  readonly appendTime: number;
  readonly clientTime?: number;
  readonly copy?: boolean;
}

/** Set if the record is shown as a job, whose page already has its key and times. */
export type RecordRole = 'job' | 'dead job';

interface Opened {
  readonly log: string;
  readonly logUid: string | undefined;
  readonly offset: number;
  readonly role: RecordRole | undefined;
  /** The record, or a placeholder such as a loading or error message. */
  content: FullRecord | Child[];
  bytes: Uint8Array<ArrayBuffer>;
  view?: View;
}

let opened: Opened | null = null;

/** Fills the element `detail`. Nothing is fetched or drawn again while the same record stays open. */
export function showDetail(
  log: string,
  logUid: string | undefined,
  record: Pick<RecordView, 'offset' | 'size'>,
  role?: RecordRole,
): void {
  if (opened?.log === log && opened.logUid === logUid && opened.offset === record.offset) {
    if (!byId('detail').firstChild) draw();
    return;
  }
  const ask = [small('This record is large. '), button('load', `Load ${size(record.size)}`)];
  opened = { log, logUid, offset: record.offset, role, content: ask, bytes: new Uint8Array() };
  if (record.size <= AUTOLOAD_SIZE_MAX) void load(opened);
  else draw();
}

export function closeDetail(): void {
  opened = null;
}

/** Handles a click on a button in the detail view. */
export function act(action: string): void {
  if (opened === null) return;
  if (action === 'load') void load(opened);
  else if (action === 'download') download(opened);
  else {
    opened.view = action as View;
    draw();
  }
}

async function load(one: Opened): Promise<void> {
  one.content = [small('Loading…')];
  draw();
  const query = `/records?${queryOf({ from: one.offset, limit: 1, logUid: one.logUid })}`;
  const result = await fetchOfLog<{ records: FullRecord[] }>(one.log, query);
  const record = typeof result === 'string' ? undefined : result.records[0];
  const failure = typeof result === 'string' ? result : 'This node does not have the record yet.';
  one.content = record ?? [small(`${failure} `), button('load', 'Try again')];
  one.bytes = bytesOf(record?.value ?? '');
  if (one === opened) draw();
}

function download({ log, offset, bytes }: Opened): void {
  // Use a type that browsers do not render, because the bytes are untrusted.
  const href = URL.createObjectURL(new Blob([bytes], { type: 'application/octet-stream' }));
  (element('a', { href, download: `${log}-${offset}.bin` }) as HTMLElement).click();
  URL.revokeObjectURL(href);
}

function button(action: string, text: string, isPressed?: boolean): Element {
  return element('button', { 'data-action': action, 'aria-pressed': isPressed?.toString() }, text);
}

function draw(): void {
  if (opened === null || document.getElementById('detail') === null) return;
  const { content } = opened;
  if (Array.isArray(content)) show('detail', element('div', {}, ...content.map(copyOf)));
  else show('detail', valuePane(opened, content), factsPane(content, opened.role));
}

const copyOf = (child: Child): Child => (typeof child === 'string' ? child : child.cloneNode(true));

function valuePane({ log, bytes, view: chosen }: Opened, record: FullRecord): Element {
  const { value } = record;
  if (isTombstone(log, record)) return element('div', {}, small(TOMBSTONE_TEXT));
  if (value === null) return element('div', {}, small('This record has no value.'));
  if (bytes.length === 0) return element('div', {}, small('The value is empty.'));
  const views = viewsOf(value, bytes.length);
  const view = chosen ?? views[0]!;
  const tabs = element('div', { class: 'joined' }, ...views.map((one) => button(one, one, one === view)));
  const shownSize = SHOWN_SIZE_MAX[view];
  const part = bytes.length > shownSize ? `The first ${size(shownSize)} of ` : '';
  const length = small(`${part}${counted(bytes.length, 'byte')}`);
  const bar = element('div', { class: 'bar' }, tabs, length, button('download', 'Download'));
  return element('div', {}, bar, render(bytes, view));
}

/** Omits the headers that a dead letter adds, the last of which is `dead-record`. */
function ownHeaders({ headers = [] }: FullRecord, role?: RecordRole): NonNullable<FullRecord['headers']> {
  return role === 'dead job'
    ? headers.slice(headers.findIndex(([name]) => name === 'dead-record') + 1)
    : headers;
}

function factsPane(record: FullRecord, role?: RecordRole): Element {
  const { appendTime, clientTime, key } = record;
  const headers = ownHeaders(record, role);
  const pairs: [Child, Child][] = [['Appended', isoTime(appendTime)]];
  if (clientTime !== undefined) pairs.push(['Client time', isoTime(clientTime)]);
  if (record.copy) pairs.push(['Copy', COPY_TEXT]);
  pairs.push(['Key', key === undefined ? small('none') : field(key)]);
  const shown = headers.slice(0, HEADERS_SHOWN).map(([name, value]) => [field(name), field(value)] as const);
  const some = headers.length > shown.length ? ` (${shown.length} of ${number(headers.length)})` : '';
  const title = element('h3', {}, headers.length > 0 ? `Headers${some}` : 'No headers');
  return element('div', {}, role === undefined ? facts(pairs) : '', title, facts(shown));
}

function field(encoded: Encoded): Element {
  const bytes = bytesOf(encoded);
  const hexSize = FIELD_LENGTH_MAX / 4;
  const isCut = isText(encoded) ? encoded.length > FIELD_LENGTH_MAX : bytes.length > hexSize;
  const rest = isCut ? [small(`… ${size(bytes.length)} in total`)] : [];
  if (isText(encoded)) return element('code', {}, visible(encoded.slice(0, FIELD_LENGTH_MAX)), ...rest);
  return element('code', {}, element('mark', {}, 'binary'), hexOf(bytes.subarray(0, hexSize)), ...rest);
}
