// /v1/logs/NAME/senders, with its part of the OpenAPI document.
import { ORIGIN_SIZE_MAX } from '../../wire/forwards/origin.ts';
import { answer, answerJson } from '../answer.ts';
import type { Call } from '../call.ts';
import { refuseConditions } from '../conditions.ts';
import { LOG_UID, queryOf, refuseBody, text } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import { inQuery, LOG_NAME, OF_BODIES, OF_READS, ok, responses } from '../openapi/parts.ts';
import { answerOf, count, listOf, ref, STRING } from '../openapi/schemas.ts';
import type { RouteTable } from '../route-table.ts';

const originField = (description: string) =>
  text(
    description,
    new RegExp(`^[!-~]{1,${ORIGIN_SIZE_MAX}}$`),
    'an origin from the list of senders',
    String,
  );

const LIST_QUERY = { after: originField('`next` of the page before.'), logUid: LOG_UID };
const ORIGIN_QUERY = { origin: originField('The origin of the sender.') };

async function list(call: Call): Promise<void> {
  const { after = '', logUid } = queryOf(call, LIST_QUERY);
  answerJson(call.response, 200, await call.logs.senders({ log: call.log, logUid }, after));
}

async function forget(call: Call): Promise<void> {
  refuseConditions(call.request.headers, 'logUid');
  const { origin, logUid } = queryOf(call, { ...ORIGIN_QUERY, logUid: LOG_UID });
  if (origin === undefined) throw new HttpError(400, 'name the sender: ?origin=ORIGIN');
  await refuseBody(call);
  await call.logs.forgetSender({ log: call.log, logUid }, origin);
  answer(call.response, 204);
}

const DOCUMENT = {
  parameters: [LOG_NAME],
  get: {
    operationId: 'listSenders',
    summary: 'List who moved each origin cursor last, and when. Needs the permission to read',
    parameters: inQuery(LIST_QUERY),
    responses: responses({ 200: ok('A page, by origin.', 'Senders') }, OF_READS),
  },
  delete: {
    operationId: 'forgetSender',
    summary: 'Take a sender off the list until it sends again. Its cursor stays',
    parameters: [
      ...inQuery(ORIGIN_QUERY).map((parameter) => ({ ...parameter, required: true })),
      ...inQuery({ logUid: LOG_UID }),
    ],
    responses: responses({ 204: { description: 'It is not on the list.' } }, OF_BODIES),
  },
};

export const SENDER_ROUTES: RouteTable = {
  routes: {
    '/v1/logs/{log}/senders': { methods: { GET: list, HEAD: list, DELETE: forget }, document: DOCUMENT },
  },
  schemas: {
    Sender: answerOf({
      origin: STRING,
      identity: { ...STRING, description: 'The name of the certificate or token that sent last.' },
      lastSeen: count('Unix milliseconds; up to 10 s too early.'),
      silentMs: count('The time since then.'),
      cursor: { ...count('Null if the log has forgotten it.'), type: ['integer', 'null'] },
    }),
    Senders: answerOf({
      senders: listOf(ref('Sender')),
      next: { type: ['string', 'null'], description: '`after` of the next page; null on the last.' },
    }),
  },
};
