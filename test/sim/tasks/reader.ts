// The library's reader of a job's output, connected to a replica that is behind the leader.
import { followOutput } from '../../../src/client/tasks/output.ts';
import { ErrorCode, ProtocolError } from '../../../src/wire/errors.ts';
import { encodeJobId } from '../../../src/wire/groups/job-id.ts';
import { checkOutput } from './model.ts';

const POLL_MS_MAX = 300;
const LAG_RECORDS_MAX = 5;

export async function readOutput(world, server, job) {
  const { logUid } = server;
  const session = { logUid, queue: { name: 'shop' }, client: clientOf(world, server) };
  const id = encodeJobId({ kind: 'appended', logUid, offset: job.offset });
  let values = [];
  try {
    for await (const { type, value, state } of followOutput(session, id, new AbortController().signal)) {
      if (type === 'reset') values = [];
      if (type === 'value') values.push(value);
      world.count(`${type} events`);
      // Output that has expired completely looks like that of a job that emitted nothing.
      const isGone = values.length === 0 && world.mayHaveExpired(server, job);
      if (state === 'done' && !isGone) world.report(checkOutput(job, values));
    }
  } catch (error) {
    const isTrimmed = error.code === 'OFFSET_OUT_OF_RANGE' && world.mayHaveExpired(server, job);
    if (!isTrimmed && error.code !== 'LOG_CHANGED') world.report(`output: a reader failed: ${error.stack}`);
  }
}

function clientOf(world, server) {
  function read(key, { from, linearizable }) {
    // A replica that has applied a trim also has the records that were appended long before it.
    const lagging = server.records
      .slice(-LAG_RECORDS_MAX)
      .filter((record) => record.appendTime > world.nowMs - 500);
    const end = server.records.length - (linearizable ? 0 : lagging.length);
    return server.read(key, from === 'earliest' ? undefined : from, end);
  }

  async function waitForJob(_log, _group, offset) {
    do await world.sleepUpTo(POLL_MS_MAX);
    while (server.jobs[offset].outcome === null && !server.isReplaced);
    if (server.isReplaced) throw new ProtocolError(ErrorCode.LOG_CHANGED);
    return { outcome: server.jobs[offset].outcome };
  }

  const followKey = (_log, key, { from, signal }) => ({
    nextOffset: null,
    async *[Symbol.asyncIterator]() {
      for (await world.sleepUpTo(POLL_MS_MAX); !signal.aborted; await world.sleepUpTo(POLL_MS_MAX)) {
        const page = read(key, { from: this.nextOffset ?? from });
        yield* page.records;
        this.nextOffset = page.nextOffset;
      }
    },
  });

  return {
    followKey,
    fetchKey: async (_log, key, options) => read(key, options),
    groups: { waitForJob },
    forget() {},
  };
}
