// Reads S3's lifecycle rules from the bucket's configuration, and from the header `x-amz-expiration`. The header
// needs no permission, but describes only one object.
import { DAY_MS, type ExpiryRule } from '../http/expiry.ts';
import { OBJECT_SIZE_MAX } from '../http/store.ts';
import type { HttpResponse } from '../http/transport.ts';
import { elementsOf, textOf, unescaped } from '../http/xml.ts';

const ANNOUNCEMENTS_MAX = 64;
/** `Date` and `Last-Modified` can be slightly later than the time from which the store counts. */
const CLOCK_SLACK_MS = 60_000;

interface Announcement {
  readonly name: string;
  readonly folder: string;
  readonly lifetimeMs: number | null;
  /** The store's time after which the rule counts as removed, unless a response announces it again. */
  readonly validUntilMs: number;
}

export class Lifecycle {
  #announcements: Announcement[] = [];

  /** Call it with each successful response to a PUT or a GET of an object. */
  learnFrom(key: string, { headers }: HttpResponse, nowMs: number): void {
    const header = String(headers['x-amz-expiration'] ?? '');
    const expiresMs = Date.parse(/expiry-date="([^"]*)"/.exec(header)?.[1] ?? '');
    if (Number.isNaN(expiresMs)) return;
    const name = /rule-id="([^"]*)"/.exec(header)?.[1] ?? '';
    const folder = key.slice(0, key.lastIndexOf('/') + 1);
    const lifetimeMs = lifetimeOf(expiresMs - (Date.parse(headers['last-modified'] ?? '') || nowMs));
    const validUntilMs = nowMs + Math.max(DAY_MS, lifetimeMs ?? 0);
    const others = this.#announcements.filter((one) => one.name !== name || one.folder !== folder);
    this.#announcements = [...others, { name, folder, lifetimeMs, validUntilMs }].slice(-ANNOUNCEMENTS_MAX);
  }

  /** `configuration` is the response to `?lifecycle`, or '' if there is none. */
  rules(configuration: string, nowMs: number): ExpiryRule[] {
    const configured = elementsOf(configuration, 'Rule');
    const names = configured.map((rule) => textOf(rule, 'ID') ?? '');
    const announced = this.#announcements
      .filter(({ validUntilMs }) => nowMs < validUntilMs)
      // Without the rule's filter, assume that it covers all folders.
      .map(({ name, folder, lifetimeMs }) => ({
        name,
        prefix: names.includes(name) ? folder : '',
        lifetimeMs,
      }));
    return [...configured.flatMap(parseRule), ...announced];
  }
}

/** Amazon rounds an expiry up to the next midnight, so a lifetime of a day or more is rounded down to days. */
function lifetimeOf(announcedMs: number): number | null {
  if (announcedMs <= 0) return null;
  return Math.floor((announcedMs + CLOCK_SLACK_MS) / DAY_MS) * DAY_MS || announcedMs;
}

/** Returns no rule if this one cannot delete a current object of sidelog. */
function parseRule(xml: string): ExpiryRule[] {
  const [expiration = ''] = elementsOf(xml, 'Expiration');
  const days = Number(textOf(expiration, 'Days'));
  const hasDate = Date.parse(textOf(expiration, 'Date') ?? '') > 0;
  if (textOf(xml, 'Status')?.trim() !== 'Enabled' || !(days > 0 || hasDate)) return [];
  const needsTag = elementsOf(xml, 'Tag').some((tag) => textOf(tag, 'Key'));
  const excludesAllSizes =
    Number(textOf(xml, 'ObjectSizeGreaterThan')) >= OBJECT_SIZE_MAX ||
    textOf(xml, 'ObjectSizeLessThan') === '1';
  if (needsTag || excludesAllSizes) return [];
  // Some stores write an empty prefix beside the one in the filter.
  const prefix = elementsOf(xml, 'Prefix').find((text) => text !== '') ?? '';
  return [
    { name: textOf(xml, 'ID') ?? '', prefix: unescaped(prefix), lifetimeMs: days > 0 ? days * DAY_MS : null },
  ];
}
