// The requests of bench/keys.mjs, sent through the Node.js libraries of JetStream and PostgreSQL.
import { connectNats, postgresPool } from '../peer-libraries.mjs';
import { HISTORY_LENGTH, VALUE } from './data.mjs';

export async function jetStreamLibrary(port) {
  const { client, manager, close } = await connectNats(port);
  return {
    async appendIf(key, position) {
      return (await client.publish(`e.${key}`, VALUE, { expect: { lastSubjectSequence: position } })).seq;
    },
    async readLatest(key) {
      return (await manager.direct.getMessage('s', { last_by_subj: `e.${key}` })) === null ? 0 : 1;
    },
    async readHistory(key) {
      const range = { seq: 1, next_by_subj: `e.${key}`, batch: HISTORY_LENGTH };
      const messages = [];
      for await (const message of await manager.direct.getBatch('s', range)) messages.push(message);
      return messages.length;
    },
    close,
  };
}

/** `statements` maps a name to its SQL. The library prepares each statement once per connection. */
export function postgresLibrary(port, connectionCount, statements) {
  const where = { host: '127.0.0.1', port: Number(port), user: 'bench', database: 'postgres' };
  const pool = postgresPool({ ...where, max: connectionCount, idleTimeoutMillis: 0 });
  const run = async (name, ...values) =>
    (await pool.query({ name, text: statements[name], values })).rows.length;
  return {
    async appendIf(key, position) {
      await run('append', key, position + 1, VALUE);
      return position + 1;
    },
    readLatest: (key) => run('latest', key),
    readHistory: (key) => run('history', key),
    close: () => pool.end(),
  };
}
