// Certificates (RFC 5280), which Node can read and check but not make. Pure: time, randomness and keys come in, bytes
// go out.
//
// Who a certificate is for stands in it twice: as its common name, and as the URI `sidelog://[CLUSTER]/ROLE/NAME`. Only
// the role `node` opens a peer plane.
import { createHash, sign } from 'node:crypto';
import type { KeyObject } from 'node:crypto';
import { isIPv4 } from 'node:net';
import { bitString, contextTag, element, elementAt, elementsIn, integer, oid, pem, sequence, Tag, time } from './der.ts';
import type { Element } from './der.ts';

export type Role = 'authority' | 'node' | 'client';

export interface Wish {
  readonly role: Role;
  readonly name: string;
  /** The cluster that a node belongs to; '' = whichever trusts the authority. */
  readonly cluster: string;
  /** Host names and IP addresses at which it is reached. */
  readonly hosts: readonly string[];
}

export interface Issue {
  /** Positive and unique for the issuer: 16 random bytes. */
  readonly serial: Buffer;
  /** Unix ms. */
  readonly fromMs: number;
  readonly untilMs: number;
}

/** Whoever signs. */
export interface Issuer {
  /** A certificate as DER, or null for one that signs itself. */
  readonly certificate: Buffer | null;
  readonly key: KeyObject;
}

const COMMON_NAME = oid('2.5.4.3');
const SUBJECT_KEY_ID = oid('2.5.29.14');
const KEY_USAGE = oid('2.5.29.15');
const ALTERNATIVE_NAMES = oid('2.5.29.17');
const BASIC_CONSTRAINTS = oid('2.5.29.19');
const AUTHORITY_KEY_ID = oid('2.5.29.35');
const EXTENDED_KEY_USAGE = oid('2.5.29.37');
export const SERVER_AUTH = oid('1.3.6.1.5.5.7.3.1');
export const CLIENT_AUTH = oid('1.3.6.1.5.5.7.3.2');

const TRUE = element(Tag.BOOLEAN, Buffer.from([0xff]));
/** Bits from the highest on: digitalSignature is the first, keyCertSign and cRLSign are the sixth and seventh. */
const USAGE_OF_AUTHORITY = bitString(Buffer.from([0x06]), 1);
const USAGE_OF_OTHERS = bitString(Buffer.from([0x80]), 7);

/** The URI that a certificate of this role and name has. */
export function uriOf({ cluster, role, name }: Pick<Wish, 'cluster' | 'role' | 'name'>): string {
  return `sidelog://${cluster}/${role}/${name}`;
}

/** A new certificate for the owner of `publicKey`, in PEM. */
export function makeCertificate(wish: Wish, issue: Issue, publicKey: KeyObject, issuer: Issuer): string {
  const subject = sequence(element(Tag.SET, sequence(COMMON_NAME, element(Tag.UTF8, Buffer.from(wish.name)))));
  const spki = publicKey.export({ type: 'spki', format: 'der' });
  const own = [
    ...extensionsOf(wish),
    extension(SUBJECT_KEY_ID, false, element(Tag.OCTET_STRING, keyId(spki))),
  ];
  return signed(subject, spki, own, issue, issuer);
}

/** The same certificate for another time: its names, uses and key stay. Throws RangeError when `old` is none. */
export function renewCertificate(old: Buffer, issue: Issue, issuer: Issuer): string {
  const { subject, spki, extensions } = partsOf(old);
  return signed(subject, spki, extensions.filter(({ whole }) => !isExtension(whole, AUTHORITY_KEY_ID)).map(({ whole }) => whole), issue, issuer);
}

function signed(subject: Buffer, spki: Buffer, extensions: readonly Buffer[], { serial, fromMs, untilMs }: Issue, { certificate, key }: Issuer): string {
  const authority = certificate === null ? null : partsOf(certificate);
  const algorithm = algorithmOf(key);
  const toSign = sequence(
    element(contextTag(0, true), integer(Buffer.from([2]))),
    integer(serial), algorithm.id, authority?.subject ?? subject, sequence(time(fromMs), time(untilMs)), subject, spki,
    element(contextTag(3, true), sequence(...extensions, ...(authority === null ? [] : authorityKeyId(authority)))),
  );
  return pem('CERTIFICATE', sequence(toSign, algorithm.id, bitString(sign(algorithm.hash, toSign, key))));
}

function extensionsOf({ role, name, cluster, hosts }: Wish): Buffer[] {
  if (role === 'authority') {
    return [extension(BASIC_CONSTRAINTS, true, sequence(TRUE, integer(Buffer.alloc(1)))), extension(KEY_USAGE, true, USAGE_OF_AUTHORITY)];
  }
  // Nodes dial each other, so each is a client too.
  const uses = role === 'node' ? [SERVER_AUTH, CLIENT_AUTH] : [CLIENT_AUTH];
  const uri = element(contextTag(6, false), Buffer.from(uriOf({ cluster, role, name })));
  return [
    extension(BASIC_CONSTRAINTS, true, sequence()),
    extension(KEY_USAGE, true, USAGE_OF_OTHERS),
    extension(EXTENDED_KEY_USAGE, false, sequence(...uses)),
    extension(ALTERNATIVE_NAMES, false, sequence(uri, ...hosts.map(hostName))),
  ];
}

export function extension(id: Buffer, critical: boolean, value: Buffer): Buffer {
  return sequence(id, ...(critical ? [TRUE] : []), element(Tag.OCTET_STRING, value));
}

function hostName(host: string): Buffer {
  const isAddress = host.includes(':') || isIPv4(host);
  return isAddress ? element(contextTag(7, false), addressBytes(host)) : element(contextTag(2, false), Buffer.from(host));
}

/** 4 or 16 bytes. `host` is a valid address. */
function addressBytes(host: string): Buffer {
  if (!host.includes(':')) return Buffer.from(host.split('.').map(Number));
  // The URL parser writes an IPv4 tail as two groups.
  const [head = '', tail] = new URL(`http://[${host}]`).hostname.slice(1, -1).split('::');
  const groups = (text: string | undefined): string[] => (text === undefined || text === '' ? [] : text.split(':'));
  const [before, after] = [groups(head), groups(tail)];
  const all = [...before, ...Array<string>(8 - before.length - after.length).fill('0'), ...after];
  return Buffer.from(all.map((group) => group.padStart(4, '0')).join(''), 'hex');
}

/** How the owner of `key` signs: RFC 5758, RFC 8410, RFC 4055. */
export function algorithmOf(key: KeyObject): { readonly id: Buffer; readonly hash: 'sha256' | null } {
  switch (key.asymmetricKeyType) {
    case 'ed25519':
      return { id: sequence(oid('1.3.101.112')), hash: null };
    case 'ec':
      return { id: sequence(oid('1.2.840.10045.4.3.2')), hash: 'sha256' };
    case 'rsa':
      return { id: sequence(oid('1.2.840.113549.1.1.11'), element(Tag.NULL)), hash: 'sha256' };
    default:
      throw new RangeError(`a key of type ${key.asymmetricKeyType} signs no certificates here; expected EC, Ed25519 or RSA`);
  }
}

/** SHA-1 of the public key's bits (RFC 5280 §4.2.1.2), which only tells keys apart. */
function keyId(spki: Buffer): Buffer {
  const bits = elementsIn(elementAt(spki).content)[1]!.content.subarray(1);
  return createHash('sha1').update(bits).digest();
}

export interface Parts {
  /** With tag and length. */
  readonly subject: Buffer;
  readonly issuer: Buffer;
  readonly spki: Buffer;
  readonly extensions: readonly Element[];
}

/** Throws RangeError when `der` is no certificate. */
export function partsOf(der: Buffer): Parts {
  const fields = elementsIn(elementAt(elementAt(der).content).content);
  // Version 1 says no version.
  if (fields[0]?.tag !== contextTag(0, true)) fields.unshift(elementAt(element(contextTag(0, true))));
  const [, , , issuer, , subject, spki, ...optional] = fields;
  if (subject === undefined || spki === undefined) throw new RangeError('a certificate lacks a field');
  const listed = optional.find(({ tag }) => tag === contextTag(3, true));
  const extensions = listed === undefined ? [] : elementsIn(elementAt(listed.content).content);
  return { subject: subject.whole, issuer: issuer!.whole, spki: spki.whole, extensions };
}

function isExtension(whole: Buffer, id: Buffer): boolean {
  return elementAt(elementAt(whole).content).whole.equals(id);
}

/** The extension that names the key of an authority, if its certificate names it. */
export function authorityKeyId({ extensions }: Parts): Buffer[] {
  const found = extensions.find(({ whole }) => isExtension(whole, SUBJECT_KEY_ID));
  if (found === undefined) return [];
  const id = elementAt(elementsIn(found.content).at(-1)!.content).content;
  return [extension(AUTHORITY_KEY_ID, false, sequence(element(contextTag(0, false), id)))];
}

/** The URIs among a certificate's alternative names, read from its bytes: in Node's text a host name may look like one. */
export function urisIn(certificate: Buffer): string[] {
  const found = partsOf(certificate).extensions.find(({ whole }) => isExtension(whole, ALTERNATIVE_NAMES));
  if (found === undefined) return [];
  const names = elementsIn(elementAt(elementsIn(found.content).at(-1)!.content).content);
  return names.filter(({ tag }) => tag === contextTag(6, false)).map(({ content }) => content.toString('latin1'));
}

/** The fields of a certificate's basic constraints; null when it has none. Throws RangeError. */
export function basicConstraintsOf(certificate: Buffer): Element[] | null {
  const found = partsOf(certificate).extensions.find(({ whole }) => isExtension(whole, BASIC_CONSTRAINTS));
  if (found === undefined) return null;
  return elementsIn(elementAt(elementsIn(found.content).at(-1)!.content).content);
}

/** How many intermediates an authority allows below itself (RFC 5280 §4.2.1.9). Throws RangeError. */
export function pathLengthOf(certificate: Buffer): number {
  const limit = basicConstraintsOf(certificate)?.find(({ tag }) => tag === Tag.INTEGER);
  return limit === undefined ? Infinity : limit.content.reduce((value, byte) => value * 256 + byte, 0);
}

/**
 * A distinguished name in DER as a text that is equal for equal names, whatever their string types, case and
 * spaces are (RFC 5280 §7.1). Throws RangeError.
 */
export function nameKey(name: Buffer): string {
  const attributes = elementsIn(elementAt(name).content).flatMap(({ content }) => elementsIn(content));
  const parts = attributes.map(({ content }) => {
    const [type, value] = elementsIn(content);
    if (value === undefined) throw new RangeError('a name is incomplete');
    const text = value.content.toString().trim().replace(/\s+/g, ' ');
    return [type!.content.toString('hex'), text.toLowerCase()];
  });
  return JSON.stringify(parts);
}
