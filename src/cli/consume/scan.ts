// `sidelog consume --key --scan`: finds the records of a key without a key index.
import type { Client, LogRecord, ReadFrom } from '../../client/client.ts';

/** Yields the matches of each read, from `from` up to the end that the log had at the first read. */
export async function* scanPages(
  client: Client,
  log: string,
  key: string,
  from: ReadFrom,
): AsyncGenerator<LogRecord[]> {
  const wanted = Buffer.from(key);
  let page = await client.fetch(log, { from, linearizable: true });
  const { committedEnd, logUid } = page;
  for (;;) {
    yield page.records.filter((record) => record.offset < committedEnd && record.key?.equals(wanted));
    if (page.nextOffset >= committedEnd) return;
    const { nextOffset: offset, lastTerm: prevTerm } = page;
    page = await client.fetch(log, { from: { offset }, logUid, prevTerm, linearizable: true });
  }
}
