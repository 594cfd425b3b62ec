// Turns our server into a correct server that lacks an optional feature. The proxy changes each request that uses the
// feature so that the server itself refuses it, which keeps the order of the responses.
import { optionalUses, PREREQUISITES } from '../engine/optional.ts';
import { tlv } from '../wire/codec.ts';
import type { Frame } from '../wire/frame.ts';
import { CRITICAL, FEATURE_BITS, FEATURES, opName, type Tlv } from '../wire/layouts.ts';
import type { MakeMutation } from './mutations-answers.ts';
import type { Mutation } from './proxy.ts';
import { editRequest, isResponse, reframe } from './reframe.ts';

/** The second server lacks `http` and `tls`, which have no ops that a proxy could hide. */
export const HIDEABLE_FEATURES: readonly string[] = [
  'idempotence',
  'conditional',
  'streaming',
  'trash',
  'transfer-leader',
  'remove-node',
  ...FEATURES,
];

const UNKNOWN_OP = 0x7e;
const UNKNOWN_TLV = tlv(CRITICAL | 0x7777, Buffer.alloc(0));

/** The feature, and those that require it. */
export function withDependents(feature: string): string[] {
  return [feature, ...HIDEABLE_FEATURES.filter((other) => PREREQUISITES[other]?.includes(feature))];
}

function hideFeature(feature: string): Mutation {
  const hidden = withDependents(feature);
  const hiddenBits = FEATURES.reduce(
    (bits, name) => (hidden.includes(name) ? bits | FEATURE_BITS[name] : bits),
    0n,
  );
  const request = (frame: Frame): Buffer[] | null => {
    const op = opName(frame.op);
    if (op === undefined || op === 'DELIVER' || isResponse(frame)) return null;
    if (op === 'HELLO')
      return editRequest(frame, (fields) => (fields.features = (fields.features as bigint) & ~hiddenBits));
    const use = optionalUses(op, frame.payload).find((candidate) => hidden.includes(candidate.feature));
    if (use === undefined) return null;
    if (use.field === null) return [reframe(frame, { op: UNKNOWN_OP })];
    return editRequest(frame, (fields) => (fields.ext = [...(fields.ext as Tlv[]), UNKNOWN_TLV]));
  };
  return {
    request,
    answer: (frame, _link, asked) =>
      frame.op === UNKNOWN_OP && asked ? [reframe(frame, { op: asked.op })] : null,
  };
}

export const withoutMutations: Readonly<Record<string, MakeMutation>> = {
  without: hideFeature,
  unchanged: () => ({}),
};
