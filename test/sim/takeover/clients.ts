// The requests of a takeover's workers and consumers.
import * as groups from '../../../src/wire/groups/groups.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as messages from '../../../src/wire/messages.ts';
import { From, Op } from '../../../src/wire/ops.ts';
import type { Site } from './site.ts';

export const MAX_ATTEMPTS = 1000;

export async function createGroup({ app }: Site, log: string, group: string): Promise<void> {
  const settings = {
    flags: 0,
    leaseMs: 1000,
    maxAttempts: MAX_ATTEMPTS,
    delayMs: 5,
    maxDelayMs: 100,
    deadLog: '',
  };
  const request = { log, group, from: From.EARLIEST, value: 0, ...settings };
  await app.get(Op.CREATE_GROUP, groups.createGroupRequest, request, groups.createGroupResponse);
}

export async function put({ app }: Site, log: string, name: string, offset: number): Promise<void> {
  const request = { log, name, offset, expected: NONE };
  await app.get(Op.PUT_POSITION, messages.putPositionRequest, request, messages.putPositionResponse);
}

/** Adds the values of the jobs to `done` before it settles them. */
export async function work(
  { app }: Site,
  log: string,
  group: string,
  maxRecords: number,
  done: Set<string>,
): Promise<void> {
  const names = { log, group };
  const claim = { ...names, maxRecords, maxBytes: 0, waitMs: 200, leaseMs: 0 };
  const { records } = await app.get(Op.CLAIM, groups.claimRequest, claim, groups.claimResponse);
  if (records.length === 0) return;
  for (const { record } of records) done.add(String(groups.contentOf(record)!.value));
  const settlements = records.map(({ token }) => ({
    token,
    action: groups.Settle.DONE,
    delayMs: NONE,
    error: '',
  }));
  await app.get(Op.SETTLE, groups.settleRequest, { ...names, settlements }, groups.outcomesResponse);
}
