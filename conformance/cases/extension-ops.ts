// The rules of the base protocol that apply to the ops of every extension: feature bits, logs, TLVs and permissions.
import { area, type Case } from '../engine/case.ts';
import type { Context } from '../engine/context.ts';
import { encodeRecord } from '../wire/batch.ts';
import { encodeRequest, tlv } from '../wire/codec.ts';
import {
  ALL_FEATURE_BITS,
  CRITICAL,
  FEATURE_BITS,
  FEATURES,
  type Feature,
  GREASE_TLVS,
  layoutOf,
  OP_NAMES,
  type OpName,
} from '../wire/layouts.ts';
import { JOB_ACTION, JOB_STATE, RESULT_KIND, SETTLE_ACTION } from '../wire/names.ts';
import { asRole, featured, type Role } from './featured.ts';
import { describe, logUid } from './help.ts';
import { expectFound } from './jobs/searcher.ts';
import { keyedBatch } from './keys/indexed-log.ts';
import { Worker } from './worker.ts';

const KEY = Buffer.from('k');

/** A valid value for each field whose zero value is invalid in some op. An op's encoder uses only its own fields. */
const VALID_FIELDS = {
  group: 'g',
  name: 'n',
  origin: 'edge',
  next: 1n,
  idempotency_key: KEY,
  window_ms: 1_000n,
  conditions: [{ key: KEY, since: 0n }],
  batch: keyedBatch(KEY),
  record: encodeRecord({ value: 'v' }),
  every_ms: 3_600_000n,
  ids: [1n],
  max_records: 1,
  tokens: [Buffer.alloc(40)],
  settlements: [{ action: SETTLE_ACTION.done }],
  completions: [{ result_kind: RESULT_KIND.empty }],
  state: JOB_STATE.waiting,
  states: 1,
  action: JOB_ACTION.cancel,
};

/** The single permissions that suffice for an op. Groups, jobs and schedules have their own permission cases. */
const ALLOWED_ROLES: Partial<Record<OpName, readonly Role[]>> = {
  APPEND_ORIGIN: ['producer'],
  APPEND_ONCE: ['producer'],
  SET_KEY_WINDOW: ['admin'],
  APPEND_IF: [],
  FETCH_KEY: ['consumer'],
  SET_KEY_INDEX: ['admin'],
  DESCRIBE_KEY_INDEX: ['producer', 'consumer', 'admin'],
  SET_BUDGET: ['admin'],
  DESCRIBE_BUDGET: ['producer', 'consumer', 'admin'],
  ENABLE_COMPACTION: ['admin'],
  DESCRIBE_COMPACTION: ['producer', 'consumer', 'admin'],
};

function validRequest(fields: object): never {
  return { ...VALID_FIELDS, ...fields } as never;
}

/** Only a server can create a valid selection for CHANGE_JOBS. */
async function selectionIn(t: Context, worker: Worker): Promise<Buffer | undefined> {
  await worker.produce('a');
  await worker.create();
  return (await expectFound(t, worker, {}, [0])).selections.find(({ length }) => length > 0);
}

function opsOf(feature: Feature): OpName[] {
  return OP_NAMES.filter((op) => layoutOf(op).profile === feature);
}

function baseRules(feature: Feature): Case {
  return area(feature, feature)(
    'base-rules',
    'Each op needs its feature bit, checks its log and log_uid, and handles unknown TLVs.',
    'HELLO-23 LOG-2 LOG-5 LOG-10 TYPE-7 TYPE-15 TYPE-16 TYPE-17',
    { kills: ['strip:log_uid', 'accept:LOG_NOT_FOUND', `always-active:${feature}`] },
    async (t) => {
      const client = await featured(t);
      const without = await t.ready({
        hello: { minor: 1, features: ALL_FEATURE_BITS & ~FEATURE_BITS[feature] },
      });
      const log = await t.log(client);
      const { log_uid } = await describe(client, log);
      const selection =
        feature === 'job-search'
          ? await selectionIn(t, new Worker(t, client, log, VALID_FIELDS.group))
          : undefined;
      const request = (fields: object): never => validRequest({ selection, ...fields });
      const wrongUid = logUid(Buffer.alloc(16, 1));
      for (const op of opsOf(feature)) {
        await without.refused(op, request({ log }), 'UNKNOWN_OP');
        await client.refused(op, request({ log: 'not a name' }), 'INVALID_ARGUMENT', { field: 'log' });
        await client.refused(
          op,
          request({ log: t.name(), ext: [tlv(GREASE_TLVS[0], KEY)] }),
          'LOG_NOT_FOUND',
        );
        await client.refused(
          op,
          request({ log, ext: [tlv(CRITICAL | GREASE_TLVS[0], KEY)] }),
          'UNSUPPORTED_FEATURE',
        );
        for (const type of [wrongUid.type, wrongUid.type & ~CRITICAL]) {
          await client.refused(op, request({ log, ext: [{ ...wrongUid, type }] }), 'LOG_CHANGED', {
            log_uid,
          });
        }
        if (layoutOf(op).request.some(([, type]) => type === 'batch')) continue;
        const payload = Buffer.concat([encodeRequest(op, request({ log })), Buffer.of(0)]);
        await client.refused(op, {}, 'INVALID_ARGUMENT', { field: 'end' }, { payload });
      }
    },
  );
}

function permissions(feature: Feature): Case {
  return area(feature, feature)(
    'permissions',
    'Each op requires its permission, before it reveals whether the log exists.',
    'AUTH-12 AUTH-13',
    {
      needs: ['guest'],
      kills: ['accept:FORBIDDEN', ...(feature === 'keys' ? ['srv:append-if-without-consume'] : [])],
    },
    async (t) => {
      const log = await t.log(await featured(t));
      for (const role of ['guest', 'producer', 'consumer', 'admin'] as const) {
        if (role !== 'guest' && t.target.roles[role] === null) continue;
        const client = await asRole(t, role);
        for (const op of opsOf(feature)) {
          const isAllowed = ALLOWED_ROLES[op]!.includes(role);
          // The protocol does not say whether admin includes the other permissions.
          if (role === 'admin' && !isAllowed) continue;
          for (const name of [log, t.name()]) {
            const { status } = await client.call(op, validRequest({ log: name }));
            t.ok(
              (status !== 'FORBIDDEN') === isAllowed,
              `${op} is ${isAllowed ? 'allowed' : 'FORBIDDEN'} for the ${role}`,
              status,
            );
          }
        }
      }
    },
  );
}

export const extensionOpCases = [
  ...FEATURES.filter((feature) => opsOf(feature).length > 0).map(baseRules),
  ...FEATURES.filter((feature) => opsOf(feature).some((op) => op in ALLOWED_ROLES)).map(permissions),
];
