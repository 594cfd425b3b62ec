// Stores an idempotency key as the libraries of release 0.5 do: with the server's default fingerprint.
import { parseAddresses } from '../../../src/client/connection/address.ts';
import { LogPins } from '../../../src/client/call.ts';
import { invoke } from '../../../src/client/invoke.ts';
import { Link } from '../../../src/client/connection/link.ts';
import { ID_SIZE, NONE } from '../../../src/wire/limits.ts';
import { APPEND_ONCE } from '../../../src/wire/operations/idempotency.ts';
import { SCHEDULE } from '../../../src/wire/operations/schedules.ts';
import { timeFieldsOf } from '../../../src/wire/schedules/schedules.ts';

/** Appends the batch, and also schedules it with the delay `afterMs`. */
export async function appendAsRelease05(
  address: string,
  log: string,
  key: string,
  batch: Buffer,
  afterMs: number,
): Promise<void> {
  const { random } = Math;
  const link = new Link({
    targets: parseAddresses(address),
    tls: undefined,
    machine: { name: 'older-library', clusterId: Buffer.alloc(ID_SIZE), token: undefined, random },
    connectTimeoutMs: 30_000,
    backoffMinMs: 25,
    backoffMaxMs: 1_000,
    random,
    onState: undefined,
  });
  const context = { link, pins: new LogPins(), requestTimeoutMs: 30_000 };
  const request = { log, idempotencyKey: Buffer.from(key), batch };
  try {
    await invoke(context, APPEND_ONCE, { ...request, expectedOffset: NONE, fence: 0 });
    await invoke(context, SCHEDULE, { ...request, ...timeFieldsOf({ afterMs }) });
  } finally {
    await link.close();
  }
}
