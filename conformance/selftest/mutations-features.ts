// Mutations for the features that add only TLVs: following a key, and fair groups.
import { decodeFields, decodeRequest, decodeResponse, encodeFields, tlv, u32 } from '../wire/codec.ts';
import { CRITICAL, FEATURE_BITS, type Feature, type OpName, type Tlv } from '../wire/layouts.ts';
import type { MakeMutation } from './mutations-answers.ts';
import type { Mutation } from './proxy.ts';
import { editOk, editRequest, errorFrame, type Fields, isOp } from './reframe.ts';

const MAX_WAIT_TLV = 3;
const [FAIR_TLV, MAX_HELD_PER_KEY_TLV] = [17, 18];
const LANES_TLV = 18;
const FINISHED = 7;

const hasType =
  (wanted: number) =>
  ({ type }: Tlv): boolean =>
    (type & ~CRITICAL) === wanted;

function inRequestExt(op: OpName, edit: (ext: Tlv[]) => Tlv[]): Mutation {
  const change = (fields: Fields): void => {
    fields.ext = edit(fields.ext as Tlv[]);
  };
  return { request: (frame) => (isOp(frame, op) ? editRequest(frame, change) : null) };
}

function inResponses(op: OpName, edit: (fields: Fields) => void): Mutation {
  return { answer: (frame) => (isOp(frame, op) ? editOk(frame, edit) : null) };
}

/** The family's argument is `OP.TYPE` or `OP.TYPE.HEX`. `choose` returns the TLV that the server gets. */
function tlvFamily(choose: (sent: Tlv | undefined, given: Tlv) => Tlv | undefined): MakeMutation {
  return (argument) => {
    const [op, type, hex = ''] = argument.split('.');
    return inRequestExt(op as OpName, (ext) => {
      const sent = ext.find(hasType(Number(type)));
      const chosen = choose(sent, tlv(Number(type), Buffer.from(hex, 'hex')));
      return ext.filter((other) => other !== sent).concat(chosen ?? []);
    });
  };
}

function alwaysActive(feature: string): Mutation {
  const offer = (fields: Fields): void => {
    fields.features = (fields.features as bigint) | FEATURE_BITS[feature as Feature];
  };
  return {
    request: (frame) => (isOp(frame, 'HELLO') ? editRequest(frame, offer) : null),
    answer(frame, _link, asked) {
      if (!isOp(frame, 'HELLO') || asked === undefined) return null;
      const offered = decodeRequest('HELLO', asked.payload).features as bigint;
      return editOk(frame, (fields) => {
        fields.features = (fields.features as bigint) & offered;
      });
    },
  };
}

function keyWaitNeverWakes(): Mutation {
  return {
    answer(frame, _link, asked) {
      if (!isOp(frame, 'FETCH_KEY') || asked === undefined) return null;
      return (decodeRequest('FETCH_KEY', asked.payload).ext as Tlv[]).some(hasType(MAX_WAIT_TLV)) ? [] : null;
    },
  };
}

function keyWaitFailsAtTrim(): Mutation {
  return {
    answer(frame, _link, asked) {
      if (!isOp(frame, 'FETCH_KEY') || frame.status !== 0 || asked === undefined) return null;
      const from = decodeRequest('FETCH_KEY', asked.payload).from as bigint;
      const isPassed = from < decodeResponse('FETCH_KEY', frame.payload).log_start;
      return isPassed ? [errorFrame(frame.op, frame.id, 'OFFSET_OUT_OF_RANGE')] : null;
    },
  };
}

function keyWaitsShareLimit(): Mutation {
  return {
    request(frame, link) {
      if (!isOp(frame, 'FETCH_KEY') || link.open.size <= 256) return null;
      link.open.delete(frame.id);
      link.toClient(errorFrame(frame.op, frame.id, 'TOO_MANY_INFLIGHT'));
      return [];
    },
  };
}

/** A limit that is never reached keeps the lane statistics, so that only the order of delivery is wrong. */
function fairInLogOrder(): Mutation {
  const limit = tlv(MAX_HELD_PER_KEY_TLV, u32(10_000));
  return inRequestExt('DEFINE_GROUP', (ext) => ext.map((sent) => (hasType(FAIR_TLV)(sent) ? limit : sent)));
}

function inLanes(edit: (lanes: Fields[]) => Fields[]): Mutation {
  const layout = [['lanes', 'lanes']] as const;
  const rewrite = ({ type, value }: Tlv): Tlv =>
    tlv(type, encodeFields(layout, { lanes: edit(decodeFields(layout, value).lanes as Fields[]) }));
  return inResponses('INSPECT_GROUPS', (fields) => {
    fields.ext = (fields.ext as Tlv[]).map((sent) => (hasType(LANES_TLV)(sent) ? rewrite(sent) : sent));
  });
}

export const featureMutations: Readonly<Record<string, MakeMutation>> = {
  'drop-tlv': tlvFamily(() => undefined),
  'set-tlv': tlvFamily((sent, given) => sent && given),
  'default-tlv': tlvFamily((sent, given) => sent ?? given),
  'always-active': alwaysActive,
  'key-wait-never-wakes': keyWaitNeverWakes,
  'key-wait-fails-at-trim': keyWaitFailsAtTrim,
  'key-waits-share-limit': keyWaitsShareLimit,
  'fair-in-log-order': fairInLogOrder,
  'lanes-reversed': () => inLanes((lanes) => lanes.toReversed()),
  'read-ahead-stops': () => inLanes((lanes) => lanes.slice(0, 1)),
  'skipped-job-finished': () => inResponses('DESCRIBE_JOB', (job) => Object.assign(job, { state: FINISHED })),
};
