// SET_BUDGET and DESCRIBE_BUDGET. The receiving node translates them into the private ops of the HTTP API,
// so they also work when the log's leader runs a release that lacks the public ops.
import {
  type BudgetDescription,
  type DescribeBudgetRequest,
  DropRead,
  type SetBudgetRequest,
} from '../wire/budget.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { FEATURE } from '../wire/features.ts';
import { KEY_WINDOW_MS_DEFAULT } from '../wire/idempotency.ts';
import { NONE } from '../wire/limits.ts';
import type { LogFields, LogOperation } from '../wire/operation.ts';
import { DESCRIBE_BUDGET, SET_BUDGET } from '../wire/operations/budget.ts';
import { Op } from '../wire/ops.ts';
import { alterBufferRequest, describeStreamRequest, describeStreamResponse } from '../wire/streams/stream.ts';
import { type Client, Errand } from './client.ts';
import { LogRequest } from './request.ts';
import type { Handlers, NodeService } from './service.ts';

export const BUDGET_HANDLERS: Handlers = {
  ...translated(SET_BUDGET, setBudget),
  ...translated(DESCRIBE_BUDGET, describeForClient),
};

function translated<Fields extends LogFields, Response>(
  operation: LogOperation<Fields, Response>,
  work: (errand: Errand, fields: Fields, client: Client, service: NodeService) => Promise<Response>,
): Handlers {
  const handle: Handlers[Op] = (service, client, id, payload) => {
    const request = new LogRequest({ service, client, id, payload }, operation);
    // A node that learns only now that the log belongs to a topic must handle a change from the start.
    const mayRun =
      operation.op === Op.SET_BUDGET ? request.findLog() !== null : request.allow(request.fields.log);
    if (!mayRun) return;
    const errand = new Errand(service, client.session.identity);
    request.respond(work(errand, request.fields, client, service).finally(() => errand.end()));
  };
  return { [operation.op]: handle };
}

async function setBudget(errand: Errand, fields: SetBudgetRequest): Promise<object> {
  const dropRead = fields.dropRead === DropRead.UNCHANGED ? NONE : fields.dropRead;
  await errand.ask(Op.ALTER_BUFFER, (w) => alterBufferRequest.write(w, { ...fields, dropRead }));
  return {};
}

async function describeForClient(
  errand: Errand,
  fields: DescribeBudgetRequest,
  { session }: Client,
  { parts: { directory } }: NodeService,
): Promise<BudgetDescription> {
  const description = await describeBudget(errand, fields);
  const compact = session.lacksFeature?.(FEATURE.compaction) ? undefined : description.compact;
  if (fields.withReplication !== true) return { ...description, compact };
  return {
    ...description,
    compact,
    requestedReplication: directory.find(fields.log)?.log.settings.replication,
  };
}

async function describeBudget(errand: Errand, { log, logUid }: LogFields): Promise<BudgetDescription> {
  const request = { log, logUid, confirm: 1 };
  const { payload } = await errand.ask(Op.DESCRIBE_STREAM, (w) => describeStreamRequest.write(w, request));
  const state = describeStreamResponse.read(payload);
  if (state.unconfirmed === 1) throw new ProtocolError(ErrorCode.NO_LEADER);
  return {
    budgetBytes: state.rules.budgetBytes,
    dropRead: Number(state.rules.dropRead),
    bytes: state.bytes,
    idempotencyWindowMs: state.idempotencyWindowMs ?? KEY_WINDOW_MS_DEFAULT,
    keyIndex: state.keyIndex ?? 0,
    logUid: state.logUid,
    compact: state.compact,
    mirrorLoading: state.mirrorLoading,
  };
}
