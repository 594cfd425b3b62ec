// Mutations for the cases about groups: fields of requests that do not count, settlements that do
// something else, claimed records that are off.
import { opName } from '../wire/layouts.ts';
import type { OpName } from '../wire/layouts.ts';
import { decodeRequest } from '../wire/codec.ts';
import type { MakeMutation } from './mutations-answers.ts';
import type { Mutation } from './proxy.ts';
import { altered, editOk, editRequest, isOp, isResponse, okFrame } from './reframe.ts';
import type { Fields } from './reframe.ts';

function inRequests(op: OpName, edit: (fields: Fields) => void): Mutation {
  return { request: (frame) => (opName(frame.op) === op ? editRequest(frame, edit) : null) };
}

/** `OP.field` of every request is zero or empty. */
function zeroRequestField(argument: string): Mutation {
  const [op, field] = argument.split('.') as [OpName, string];
  return inRequests(op, (fields) => Object.assign(fields, { [field]: undefined }));
}

function settleAs(action: string): Mutation {
  return inRequests('SETTLE', ({ settlements }) => {
    for (const settlement of settlements as Fields[]) settlement.action = Number(action);
  });
}

function wrongClaimed(field: string): Mutation {
  const spoil = ({ records }: Fields): void => {
    for (const record of records as Fields[]) record[field] = altered(record[field]);
  };
  return { answer: (frame) => (isOp(frame, 'CLAIM') ? editOk(frame, spoil) : null) };
}

function extendIgnored(): Mutation {
  return {
    request(frame, link) {
      if (!isOp(frame, 'EXTEND') || isResponse(frame)) return null;
      const tokens = decodeRequest('EXTEND', frame.payload).tokens as Buffer[];
      link.toClient(okFrame(frame.op, frame.id, { outcomes: tokens.map(() => 0) }));
      return [];
    },
  };
}

export const groupMutations: Readonly<Record<string, MakeMutation>> = {
  'request-zero': zeroRequestField,
  'settle-as': settleAs,
  claimed: wrongClaimed,
  'extend-ignored': extendIgnored,
};
