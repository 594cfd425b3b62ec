// /v1/logs/NAME/compaction, with its part of the OpenAPI document.
import { DESCRIBE_COMPACTION } from '../../wire/operations/compaction.ts';
import { answerJson } from '../answer.ts';
import type { Call } from '../call.ts';
import { queryOf } from '../fields.ts';
import { LOG_QUERY } from '../logs/log-routes.ts';
import { inQuery, LOG_NAME, OF_READS, ok, responses } from '../openapi/parts.ts';
import { answerOf, count, flag, listOf, STRING } from '../openapi/schemas.ts';
import type { RouteTable } from '../route-table.ts';

async function describe(call: Call): Promise<void> {
  const status = await call.logs.invoke(DESCRIBE_COMPACTION, { log: call.log, ...queryOf(call, LOG_QUERY) });
  answerJson(call.response, 200, { ...status, enabled: status.enabled !== 0 });
}

const DOCUMENT = {
  parameters: [LOG_NAME],
  get: {
    operationId: 'describeCompaction',
    summary: 'Show the live keys, garbage and overdue erasures of a compacted log',
    parameters: inQuery(LOG_QUERY),
    responses: responses({ 200: ok("The status on the log's leader.", 'Compaction') }, OF_READS),
  },
};

export const COMPACTION_ROUTES: RouteTable = {
  routes: {
    '/v1/logs/{log}/compaction': { methods: { GET: describe, HEAD: describe }, document: DOCUMENT },
  },
  schemas: {
    Compaction: answerOf(
      {
        enabled: flag('True if the log is compacted. Otherwise all other fields are 0 or empty.'),
        countedMs: count(
          'When the next three fields were counted, in Unix milliseconds. 0 before the first count.',
        ),
        liveKeys: count('The number of keys that have a value.'),
        liveBytes: count('The size of the latest records of those keys.'),
        garbageBytes: count('The size of all other retained records.'),
        keylessExpired: count('The number of records that compaction has deleted because they had no key.'),
        overdueNodes: {
          ...listOf(STRING),
          description: 'The nodes that may still have erased values after the deadline.',
        },
        failure: { ...STRING, description: 'Why compaction cannot continue. Empty if it can.' },
      },
      {
        tableStart: count(
          "The offset below which no record is a key's current value. Absent for a plain log.",
        ),
        keylessRetained: count(
          'The number of records without a key that the log still has. Absent for a plain log.',
        ),
      },
    ),
  },
};
