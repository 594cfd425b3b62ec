// The attributes of a message: Amazon's rules for them, their JSON, and the digest that SDKs compare.
import { hash } from 'node:crypto';
import { invalid, SqsError, shown } from './errors.ts';
import { Input } from './input.ts';

export interface Attribute {
  readonly name: string;
  /** String, Number or Binary, optionally followed by a dot and a label. */
  readonly type: string;
  readonly value: Buffer;
}

export const TRACE_ATTRIBUTE = 'AWSTraceHeader';

const ATTRIBUTES_MAX = 10;
const NAME_LENGTH_MAX = 256;
const NAME_CHARACTERS = /^[\w.-]+$/;
const RESERVED_NAME = /^(aws\.|amazon\.|\.)|\.\.|\.$/i;
const TYPE = /^(String|Number|Binary)(\..{1,249})?$/s;
const NUMBER = /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i;
const NOT_BASE64 = /[^A-Za-z0-9+/=]/;
/** Matches any character that XML 1.0 does not allow. */
const FORBIDDEN_CHARACTER = /[^\t\n\r\x20-\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/u;

export function isAllowedText(text: string): boolean {
  return !FORBIDDEN_CHARACTER.test(text);
}

/** Throws SqsError. */
export function checkText(what: string, text: string): void {
  const code = FORBIDDEN_CHARACTER.exec(text)?.[0].charCodeAt(0);
  if (code === undefined) return;
  const problem = `${what} has the character #x${code.toString(16).toUpperCase()}, which SQS does not allow`;
  throw new SqsError('InvalidMessageContents', `${problem}: encode it, for example in base64.`);
}

export function isAttributeName(name: string): boolean {
  return name.length <= NAME_LENGTH_MAX && NAME_CHARACTERS.test(name) && !RESERVED_NAME.test(name);
}

export function isAttributeType(type: string): boolean {
  return TYPE.test(type) && isAllowedText(type);
}

export function isBinary(type: string): boolean {
  return type.startsWith('Binary');
}

/** Throws SqsError. */
export function parseAttributes(message: Input): Attribute[] {
  const given = message.map('MessageAttributes');
  if (given.length > ATTRIBUTES_MAX) {
    throw invalid(`A message has at most ${ATTRIBUTES_MAX} attributes, not ${given.length}.`);
  }
  return given.map(([name, value]) => {
    if (!isAttributeName(name)) throw wrongName(name);
    return parseAttribute(name, value);
  });
}

/** Parses the system attributes. AWSTraceHeader is the only valid one. Throws SqsError. */
export function parseSystemAttributes(message: Input): Attribute[] {
  return message.map('MessageSystemAttributes').map(([name, value]) => {
    const attribute = name === TRACE_ATTRIBUTE ? parseAttribute(name, value) : null;
    if (attribute?.type === 'String') return attribute;
    throw invalid(`The only message system attribute is ${TRACE_ATTRIBUTE}, of the type String.`);
  });
}

function wrongName(name: string): SqsError {
  const rule = NAME_CHARACTERS.test(name)
    ? `It must have at most ${NAME_LENGTH_MAX} characters, must not begin with AWS. or Amazon., and may have periods only between other characters.`
    : 'Attribute name can contain A-Z, a-z, 0-9, underscore (_), hyphen (-), and period (.) characters.';
  return invalid(`The message attribute name '${shown(name)}' is invalid. ${rule}`);
}

function parseAttribute(name: string, given: unknown): Attribute {
  const what = `The message attribute '${name}'`;
  const input = new Input(what, given);
  const type = input.text('DataType') ?? '';
  if (!isAttributeType(type)) {
    const rule = 'the set of supported type prefixes is Binary, Number, and String.';
    throw invalid(`${what} has an invalid message attribute type, ${rule}`);
  }
  if (input.list('StringListValues').length + input.list('BinaryListValues').length > 0) {
    throw invalid(`${what} has a list of values, which SQS does not support.`);
  }
  const member = isBinary(type) ? 'BinaryValue' : 'StringValue';
  const text = input.text(member) ?? '';
  checkText(what, text);
  const value = Buffer.from(text, isBinary(type) ? 'base64' : 'utf8');
  if (value.length === 0) throw invalid(`${what} must contain a non-empty ${member}.`);
  if (isBinary(type) && NOT_BASE64.test(text)) throw invalid(`${what} has a BinaryValue that is not base64.`);
  if (type.startsWith('Number') && !NUMBER.test(text))
    throw invalid(`${what} has a value that is not a number.`);
  return { name, type, value };
}

/** The bytes that these attributes add to the size of a message. */
export function sizeOf(attributes: readonly Attribute[]): number {
  return attributes.reduce(
    (sum, { name, type, value }) => sum + Buffer.byteLength(name + type) + value.length,
    0,
  );
}

export function jsonOfAttributes(attributes: readonly Attribute[]): object | undefined {
  if (attributes.length === 0) return undefined;
  const members = attributes.map(({ name, type, value }) => {
    const content = isBinary(type) ? { BinaryValue: value.toString('base64') } : { StringValue: `${value}` };
    return [name, { ...content, DataType: type }];
  });
  return Object.fromEntries(members);
}

export function md5Of(bytes: Buffer): string {
  return hash('md5', bytes);
}

/**
 * Hashes the attributes in name order. Each contributes its name, its type, 1 for text or 2 for binary, and
 * its value.
 */
export function md5OfAttributes(attributes: readonly Attribute[]): string | undefined {
  if (attributes.length === 0) return undefined;
  const sorted = attributes.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const parts = sorted.flatMap(({ name, type, value }) => [
    ...withLength(Buffer.from(name)),
    ...withLength(Buffer.from(type)),
    Buffer.of(isBinary(type) ? 2 : 1),
    ...withLength(value),
  ]);
  return md5Of(Buffer.concat(parts));
}

function withLength(bytes: Buffer): Buffer[] {
  const length = Buffer.alloc(4);
  length.writeUInt32BE(bytes.length);
  return [length, bytes];
}
