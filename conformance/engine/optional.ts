// Keeps a case from using an optional part of the protocol that it has neither declared in `needs` nor checked with
// `t.has`. Such a case would pass on a complete server, and fail a correct one that lacks the part.
import { DecodeError, decodeRequest } from '../wire/codec.ts';
import { CRITICAL, featureBitOf, layoutOf, NONE, type OpName, opName, type Tlv } from '../wire/layouts.ts';
import type { Need } from './case.ts';

/** A server that offers the key also offers these features. */
export const PREREQUISITES: Readonly<Record<string, readonly string[]>> = {
  jobs: ['groups'],
  outcomes: ['groups', 'jobs'],
  attempts: ['groups', 'jobs'],
  fair: ['groups', 'jobs'],
  'job-search': ['groups', 'jobs'],
  'schedule-ids': ['schedules'],
  'append-id-check': ['keys'],
  'follow-key': ['keys'],
  compaction: ['keys'],
  'table-start': ['keys', 'compaction'],
};

const FEATURE_OF_OP: Partial<Record<OpName, string>> = {
  TRANSFER_LEADER: 'transfer-leader',
  REMOVE_NODE: 'remove-node',
  // A server without subscriptions ignores this op.
  CREDIT: 'core',
};
const FROM_POSITION = 4;
const TRASH_TLV = 3;

export interface OptionalUse {
  readonly feature: string;
  /** The field that needs the feature, or null if the op does. */
  readonly field: string | null;
}

/** The optional features that a request uses. */
export function optionalUses(op: OpName, payload: Buffer): OptionalUse[] {
  const feature = FEATURE_OF_OP[op] ?? layoutOf(op).profile;
  const uses: OptionalUse[] = feature === 'core' ? [] : [{ feature, field: null }];
  try {
    return [...uses, ...optionalFields(op, decodeRequest(op, payload))];
  } catch (error) {
    if (error instanceof DecodeError) return uses;
    throw error;
  }
}

/** A producer_id is not among them: without INIT_PRODUCER, every server responds with UNKNOWN_PRODUCER. */
function optionalFields(op: OpName, fields: Record<string, unknown>): OptionalUse[] {
  const { expected_offset = NONE, fence = 0n, from, ext = [] } = fields;
  const uses: OptionalUse[] = [];
  const addIf = (isUsed: boolean, feature: string, field: string): void => {
    if (isUsed) uses.push({ feature, field });
  };
  addIf(expected_offset !== NONE, 'conditional', 'expected_offset');
  addIf(fence !== 0n, 'conditional', 'fence');
  addIf((op === 'FETCH' || op === 'SUBSCRIBE') && from === FROM_POSITION, 'conditional', 'from');
  const hasTrashTlv = (ext as Tlv[]).some(({ type }) => (type & ~CRITICAL) === TRASH_TLV);
  addIf((op === 'CREATE_LOG' || op === 'LIST_LOGS') && hasTrashTlv, 'trash', 'ext');
  return uses;
}

/** The optional features of one attempt of a case. */
export class FeatureUse {
  /** The features that the case has declared or checked. */
  readonly known = new Set<string>();
  /** The requests that used any other feature. */
  readonly undeclared = new Set<string>();

  declare(needs: readonly Need[]): void {
    for (const [kind, feature] of needs.map((need) => need.split(':'))) {
      if (kind === 'feature' || kind === 'absent') this.allow(feature!);
    }
  }

  allow(feature: string): void {
    for (const name of [feature, ...(PREREQUISITES[feature] ?? [])]) this.known.add(name);
  }

  /** `activeBits` are the feature bits of the request's connection. */
  observe(op: number, payload: Buffer, activeBits: bigint): void {
    const name = opName(op);
    // Without its feature bit, an op is unknown to every server (SL-HELLO-23).
    if (name === undefined || (featureBitOf(name) & ~activeBits) !== 0n) return;
    for (const { feature, field } of optionalUses(name, payload)) {
      if (!this.known.has(feature))
        this.undeclared.add(`${name}${field ? ` with ${field}` : ''} (${feature})`);
    }
  }
}
