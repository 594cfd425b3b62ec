// The storage of durable tasks: steps that are appended on the condition that their key is new, and streams under keys.
import {
  Action,
  CHANGE_KEY_STREAM,
  type ChangeRequest,
  KeyOutcome,
  ReadFrom,
} from '../../../../src/features/key-streams/operations.ts';
import { STREAM_START, StreamReader } from '../../../../src/features/key-streams/reader.ts';
import { emptyRequest } from '../../../../src/features/key-streams/state.ts';
import { KEY_INDEX } from '../../../../src/replica/modules/key-index.ts';
import { STREAM_CUTOFFS } from '../../../../src/replica/modules/stream-cutoffs.ts';
import { buildBatch } from '../../../../src/wire/batch.ts';
import { digestOf } from '../../../../src/wire/idempotency.ts';
import { FETCH_KEY_LINEARIZABLE } from '../../../../src/wire/keys.ts';
import { APPEND_IF, FETCH_KEY } from '../../../../src/wire/operations/keys.ts';
import { appending, creation, valuesOf } from '../../../features/key-streams/requests.ts';
import type { Footprint } from '../loss.ts';
import type { Recorder } from '../recorder.ts';
import { alter, create, offsetAfter, outcomeOf, stateOf } from '../requests.ts';
import type { Client, RemedySite } from '../site.ts';
import type { Branch, Workload } from '../workload.ts';

const LOG = 'steps';

export class StepWorkload implements Workload {
  readonly log = LOG;
  readonly modules = [KEY_INDEX, STREAM_CUTOFFS];
  readonly #steps: string[] = [];
  readonly #streams = new Map<string, string[]>([
    ['output/a', []],
    ['output/b', []],
  ]);
  #definition: Footprint = new Map();

  async build(recorder: Recorder): Promise<void> {
    const { client } = recorder;
    await create(client, LOG);
    this.#definition = await recorder.track(() => alter(client, LOG, { keyIndex: true }));
    const writes = [...this.#streams].map(([key, values]) => async () => {
      if (values.length === 0) await changeStream(client, key, creation());
      values.push(recorder.newValue());
      await recorder.track(() => changeStream(client, key, appending(key, values.slice(-1))));
    });
    const step = (): Promise<unknown> => {
      this.#steps.push(recorder.newValue());
      return recorder.track(() => storeStep(client, this.#steps.at(-1)!));
    };
    await recorder.shuffle(3, 6, [step, step, ...writes]);
  }

  async resume({ site, client, loss, facts }: Branch): Promise<void> {
    facts.add('the key index', (await stateOf(client, LOG)).keyIndex, {
      definitions: loss.erases(this.#definition),
    });
    await alter(client, LOG, { keyIndex: true });
    for (const value of this.#steps) {
      const count = await countStep(client, value);
      facts.add(`the count of step ${value}`, count, {
        records: count === 0 && loss.hasRecord(value),
      });
      facts.add(`a repetition of step ${value}`, await outcomeOf(storeStep(client, value)), {
        records: count === 0,
      });
    }
    for (const [key, values] of this.#streams) {
      const found = await readStream(site, key);
      const hasIntact = String(found) === String(values.filter((value) => !loss.hasRecord(value)));
      facts.add(`stream ${key}`, found, { records: hasIntact });
    }
  }

  async probe({ site, client, facts }: Branch, value: string): Promise<void> {
    await storeStep(client, value);
    facts.add(`a repetition of step ${value}`, await outcomeOf(storeStep(client, value)));
    facts.add(`the count of step ${value}`, await countStep(client, value));
    const key = `output/${digestOf(value).toString('hex')}`;
    const writing = changeStream(client, key, creation()).then(() =>
      changeStream(client, key, appending(key, [value])),
    );
    const outcome = await outcomeOf(writing);
    facts.add(`a new stream for ${value}`, outcome === 'OK' ? await readStream(site, key) : outcome);
  }
}

/** Repeats a request from the end of each range that is reported as lost, as docs/reference/keys.md advises. */
async function skippingLosses<T>(request: (from: number) => Promise<T>): Promise<T> {
  for (let from = 0; ;) {
    try {
      return await request(from);
    } catch (error) {
      from = offsetAfter(error, from);
    }
  }
}

function storeStep(client: Client, value: string): Promise<unknown> {
  const key = digestOf(value);
  const request = { log: LOG, appendId: 0, fence: 0, batch: buildBatch([{ key, value }]) };
  return skippingLosses((since) => client.invoke(APPEND_IF, { ...request, conditions: [{ key, since }] }));
}

async function countStep(client: Client, value: string): Promise<number> {
  const request = {
    log: LOG,
    key: digestOf(value),
    flags: FETCH_KEY_LINEARIZABLE,
    maxRecords: 0,
    maxBytes: 0,
  };
  let [count, next] = [0, 0];
  for (let end = Infinity; next < end;) {
    const page = await skippingLosses((from) =>
      client.invoke(FETCH_KEY, { ...request, from: Math.max(from, next) }),
    );
    count += page.records.length;
    [next, end] = [page.nextOffset, page.committedEnd];
  }
  return count;
}

function changeStream(client: Client, key: string, fields: Partial<ChangeRequest>): Promise<unknown> {
  return client.invoke(CHANGE_KEY_STREAM, {
    ...emptyRequest(LOG, Buffer.from(key), Action.WRITE),
    ...fields,
  });
}

function readStream(site: RemedySite, key: string): Promise<string[]> {
  return site.client.call(async (logs) => {
    const reader = new StreamReader({
      logs,
      log: LOG,
      key: Buffer.from(key),
      renews: false,
      monotonicMs: () => site.nowMs,
    });
    const values: string[] = [];
    for (let position = STREAM_START; ;) {
      const page = await reader.open(position);
      // A lost part is reported like a trimmed one, with the offset of the rest.
      if (page.outcome !== KeyOutcome.OK && page.outcome !== KeyOutcome.TRIMMED) break;
      values.push(...valuesOf(page));
      if (page.nextOffset === page.stream!.end) break;
      position = { from: ReadFrom.OFFSET, id: page.stream!.id, offset: page.nextOffset };
    }
    return values;
  });
}
