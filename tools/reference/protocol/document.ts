// Generates docs/reference/generated/protocol.json from the layouts with which the conformance suite tests servers.
import { ELEMENTS, LISTS } from '../../../conformance/wire/codec.ts';
import { ERRORS } from '../../../conformance/wire/errors.ts';
import type { Field, OpName } from '../../../conformance/wire/layouts.ts';
import * as layouts from '../../../conformance/wire/layouts.ts';
import { type ErrorExplanations, PROTOCOL_ERRORS } from '../errors.ts';
import { annotationOf } from './annotations.ts';
import { BATCH, CRC32, FRAME, HEADER_FIELDS, PREFACE, RECORD } from './framing.ts';
import { ENUMS, FLAGS, PATTERNS } from './names.ts';
import { type JsonField, NOTATION, TYPES } from './notation.ts';
import { errorDetails, TLV_STRUCTS, tlvsOf } from './tlvs.ts';

/** The name of the element of each list type. */
const STRUCT_NAMES: Readonly<Record<string, string>> = {
  logs: 'Log',
  nodes: 'Node',
  replicas: 'Replica',
  positions: 'Position',
  groups: 'Group',
  open: 'OpenJob',
  claimed: 'Claimed',
  settlements: 'Settlement',
  details: 'GroupDetails',
  workers: 'Worker',
  labels: 'Label',
  'label-changes': 'LabelChange',
  jobs: 'Job',
  found: 'FoundJob',
  causes: 'Cause',
  completions: 'Completion',
  conditions: 'Condition',
  fairness: 'Fairness',
  lanes: 'Lane',
  keyed: 'KeyedRecord',
  scheduled: 'Scheduled',
  crons: 'Cron',
};
const ELEMENT_TYPES: Readonly<Record<string, string>> = { ...ELEMENTS, ...STRUCT_NAMES };

const OP_NOTES: Partial<Record<OpName, string>> = {
  PING: 'Both sides send it, each with its own ids. The response repeats the data.',
  GOAWAY:
    'Both sides send it, with the id 0. Without CONNECTION_FATAL, open requests still get their responses.',
  CANCEL: 'It has the id of an open request, which then ends with its result or with CANCELED.',
  CREDIT: 'It has the id of an open SUBSCRIBE.',
  SUBSCRIBE: 'The response has MORE, and DELIVER frames follow.',
  DELIVER: 'It has the id of the SUBSCRIBE, and MORE. The last one is an error without MORE.',
  LIST_LOGS: 'The response can have several frames, each with this layout.',
  LIST_POSITIONS: 'The response can have several frames, each with this layout.',
};

const OPTIONAL_DETAILS: Readonly<Record<string, readonly string[]>> = {
  SHUTTING_DOWN: ['leader'],
  INVALID_ARGUMENT: ['limit'],
  DATA_LOSS: ['leader'],
  LOG_CHANGED: ['log_uid', 'range'],
  LOG_STOPPED: ['leader'],
  CURSOR_MISMATCH: ['next_offset', 'check'],
  NOT_LEADER: ['leader'],
  BEHIND: ['leader'],
};

function typeOf(place: string, type: string): Pick<JsonField, 'type' | 'of' | 'optional'> {
  if (type.endsWith('?')) return { ...typeOf(place, type.slice(0, -1)), optional: true };
  if (type in ELEMENT_TYPES) return { type: 'list', of: ELEMENT_TYPES[type] };
  if (type === 'u64n') return { type: 'u64_or_none' };
  if (type === 'batch' && place === 'APPEND_ORIGIN') return { type: 'batch_or_nothing' };
  if (!(type in TYPES)) throw new Error(`the type ${type} in ${place} must have a name in protocol.json`);
  return { type };
}

function fieldsOf(place: string, layout: readonly Field[], tlvs?: JsonField['tlvs']): JsonField[] {
  return layout.map(([name, type]) => ({
    name,
    ...typeOf(place, type),
    ...(type === 'ext' ? { tlvs } : annotationOf(place, name)),
  }));
}

function opOf(name: OpName): object {
  const { op, profile, request, response } = layouts.layoutOf(name);
  const requestTlvs = name === 'GOAWAY' ? 'error_details' : tlvsOf(name, false);
  return {
    op,
    profile,
    feature: layouts.isFeature(profile) ? profile : undefined,
    doc: OP_NOTES[name],
    request: request.length === 0 ? null : fieldsOf(name, request, requestTlvs),
    response: response.length === 0 ? null : fieldsOf(`${name}.response`, response, tlvsOf(name, true)),
  };
}

function errors(): object {
  const explanations: ErrorExplanations = PROTOCOL_ERRORS;
  const classes = Object.entries(FLAGS['error_class']);
  const rows = ERRORS.toSorted((a, b) => a.code - b.code).map(({ name, code, class: bits, tlvs }) => [
    name,
    {
      code,
      class: bits,
      class_names: classes.filter(([, bit]) => bits & bit).map(([className]) => className),
      details: tlvs,
      optional_details: OPTIONAL_DETAILS[name] ?? [],
      doc: `${explanations[name].meaning} ${explanations[name].remedy}`,
    },
  ]);
  return Object.fromEntries(rows);
}

function structs(): object {
  const listed = Object.entries(LISTS).map(([type, layout]) => [
    STRUCT_NAMES[type],
    fieldsOf(STRUCT_NAMES[type], layout),
  ]);
  return { Header: HEADER_FIELDS, ...Object.fromEntries(listed), ...TLV_STRUCTS };
}

const isNested = (value: unknown): value is object => typeof value === 'object' && value !== null;

/** Prints a field, a TLV, a type or an error on one line, so that a search for a name finds all of it. */
function print(value: unknown, indent: string): string {
  if (!isNested(value)) return JSON.stringify(value);
  const isArray = Array.isArray(value);
  const entries = Object.entries(value).filter(([, inner]) => inner !== undefined);
  const parts = entries.map(([key, inner]) => `${isArray ? '' : `"${key}": `}${print(inner, `${indent}  `)}`);
  const [open, close] = isArray ? '[]' : '{}';
  const line = `${open}${parts.join(', ')}${close}`;
  const isRow = 'code' in value || 'kind' in value || 'name' in value;
  const isExplanation = Object.values(NOTATION).some((part) => part === value);
  const isShort = line.length < 100 && !(isArray && value.some(isNested));
  if ((isRow && !isExplanation) || isShort) return line;
  return `${open}\n${parts.map((part) => `${indent}  ${part}`).join(',\n')}\n${indent}${close}`;
}

export function protocolJson(): string {
  const bitNumber = (feature: layouts.Feature): number => Math.log2(Number(layouts.FEATURE_BITS[feature]));
  const features = layouts.FEATURES.toSorted((a, b) => bitNumber(a) - bitNumber(b));
  const document = {
    schema: 'sidelog-protocol/1',
    about:
      'The wire protocol of sidelog, generated by `npm run reference`. "notation" explains the keys. ' +
      'docs/writing-a-client.md describes how a client behaves, and docs/protocol.md is the specification.',
    version: { major: 1, minor: 1 },
    notation: NOTATION,
    types: TYPES,
    patterns: PATTERNS,
    preface: PREFACE,
    frame: FRAME,
    crc32: CRC32,
    batch: BATCH,
    record: RECORD,
    features: Object.fromEntries(features.map((feature) => [feature, bitNumber(feature)])),
    grease: {
      doc: 'These TLV types never get a meaning. A client should add one, not critical, to some of its requests.',
      tlvs: layouts.GREASE_TLVS,
    },
    error_body: fieldsOf('error_body', layouts.ERROR_FIELDS, 'error_details'),
    error_details: errorDetails(),
    errors: errors(),
    enums: ENUMS,
    flags: FLAGS,
    ops: Object.fromEntries(layouts.OP_NAMES.map((name) => [name, opOf(name)])),
    structs: structs(),
  };
  return `${print(document, '')}\n`;
}
