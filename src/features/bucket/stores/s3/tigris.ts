// Tigris serves all regions from one endpoint. In a global or dual-region bucket, each region checks a condition
// against its own copy of the metadata, so two regions can both create one key.
import { textOf } from '../http/xml.ts';

/**
 * Asks Tigris to check a request in one place for all regions. Its current documentation no longer has this
 * header, so nothing may rely on it. Other stores ignore it.
 */
export const CONSISTENCY_HEADER = { 'x-tigris-consistent': 'true' } as const;

/** A single region such as `iad`, or a geography such as `eur`. */
const CONSISTENT_LOCATION = /^[a-z]{3}$/;

/** `server` is the `Server` header of the store's responses. */
export function isTigris(host: string, server: string): boolean {
  return /^tigris/i.test(server) || /(^|\.)(tigris\.dev|t3\.storage\.dev)$/.test(host);
}

/** `xml` is the response to `?location`. An unknown location counts as the default one, which is global. */
export function isConsistentLocation(xml: string): boolean {
  return CONSISTENT_LOCATION.test(textOf(xml, 'LocationConstraint')?.trim() ?? '');
}
