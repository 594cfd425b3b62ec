// A reader that loads a compacted log as a table: where it starts, and when it has caught up.
import { buildBatch } from '../../wire/batch.ts';
import { FEATURE_BITS } from '../../wire/layouts.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { LOG } from '../context.ts';
import { fill } from './help.ts';

const define = clientArea('table', 'table-start');

interface TableEvent {
  readonly type: string;
  readonly checkpoint: string;
  readonly key?: string | null;
  readonly value?: string | null;
}

/** Appends one batch for each text. `a=1` sets a key, and `a` is a tombstone. */
function append(t: ClientContext, ...texts: string[]): void {
  const batches = texts.map((text) => {
    const [key, value = null] = text.split('=');
    return buildBatch({ records: [{ key: key!, value }] });
  });
  fill(t, batches);
}

function moveTableStart(t: ClientContext, offset: bigint): void {
  t.journal.note(`the table start is ${offset}`);
  t.server.tables.starts.set(t.server.store.log(LOG), offset);
}

async function connect(t: ClientContext, tableStartBit: bigint = FEATURE_BITS['table-start']): Promise<void> {
  t.server.hello.features |=
    FEATURE_BITS.keys | FEATURE_BITS.budget | FEATURE_BITS.compaction | tableStartBit;
  await t.connect();
}

/** Returns the events up to `caught_up` in the notation of `append`, and the last checkpoint. */
async function readTable(
  t: ClientContext,
  checkpoint?: string,
): Promise<{ seen: string; checkpoint: string }> {
  const { events = [] } = (await t.ok(t.send('read_table', { log: LOG, checkpoint }))) as {
    events?: TableEvent[];
  };
  const texts = events.map(({ type, key, value }) => {
    if (type !== 'record') return type;
    return typeof value === 'string' ? `${key}=${value}` : key;
  });
  return { seen: texts.join(' '), checkpoint: events.at(-1)?.checkpoint ?? '' };
}

const start = define('start', 'CLIENT-24', 'A reader without state starts at the table start.', async (t) => {
  append(t, 'a=1', 'b=1', 'a=2', 'b=2');
  moveTableStart(t, 2n);
  await connect(t);
  t.equal((await readTable(t)).seen, 'reset a=2 b=2 caught_up', 'the events');
});

const oldServer = define(
  'old-server',
  'CLIENT-24',
  "Without a table start, a reader starts at the log's start.",
  async (t) => {
    append(t, 'a=1', 'a=2', 'b=1');
    t.server.store.log(LOG).start = 1n;
    moveTableStart(t, 1n);
    await connect(t, 0n);
    t.equal((await readTable(t)).seen, 'reset a=2 b=1 caught_up', 'the events');
  },
);

const endLast = define(
  'end-last',
  'CLIENT-25',
  'A reader has caught up only at an end that it has read after the table start.',
  async (t) => {
    append(t, 'cold=1', 'a=1', 'a=2');
    moveTableStart(t, 0n);
    t.server.once(['DESCRIBE_COMPACTION'], (request) => {
      append(t, 'cold=1');
      moveTableStart(t, 2n);
      request.serve();
    });
    await connect(t);
    const { seen } = await readTable(t);
    t.check(/^reset .*cold=1.* caught_up$/.test(seen), 'the events', 'the key "cold" before caught_up', seen);
  },
);

const replaced = define(
  'replaced',
  'CLIENT-25',
  'A reader does not use a table start in another log of the same name.',
  async (t) => {
    append(t, 'a=1', 'a=2', 'a=3');
    moveTableStart(t, 2n);
    t.server.once(['DESCRIBE_COMPACTION'], (request) => {
      request.serve();
      t.server.store.logs.delete(LOG);
      append(t, 'x=1', 'y=1', 'z=1');
      moveTableStart(t, 0n);
    });
    await connect(t);
    const { seen } = await readTable(t);
    const isOneTable = /reset (x=1 y=1 z=1|(a=. )+)\s?caught_up$/.test(seen);
    t.check(isOneTable, 'the events', 'every key of one log', seen);
  },
);

const resume = define(
  'resume',
  'CLIENT-26',
  'A reader with state gets the tombstones below the table start, or clears its state.',
  async (t) => {
    append(t, 'erased=1', 'a=1');
    moveTableStart(t, 0n);
    await connect(t);
    const { checkpoint } = await readTable(t);
    append(t, 'erased', 'a=2', 'a=3');
    moveTableStart(t, 4n);
    const { seen } = await readTable(t, checkpoint);
    const isErased = /^(erased a=2|reset.*) a=3 caught_up$/.test(seen);
    t.check(isErased, 'the events', 'the tombstone of "erased", or a reset', seen);
  },
);

const overtaken = define(
  'overtaken',
  'CLIENT-22 CLIENT-24',
  'A reader that a pass has overtaken clears its state, and starts at the table start.',
  async (t) => {
    append(t, 'erased=1');
    moveTableStart(t, 0n);
    await connect(t);
    const { checkpoint } = await readTable(t);
    append(t, 'erased', 'a=1', 'a=2');
    t.server.store.log(LOG).start = 2n;
    moveTableStart(t, 3n);
    t.equal((await readTable(t, checkpoint)).seen, 'reset a=2 caught_up', 'the events');
  },
);

export const tableCases = [start, oldServer, endLast, replaced, resume, overtaken];
