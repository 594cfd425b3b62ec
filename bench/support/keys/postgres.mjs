// One PostgreSQL server for bench/keys.mjs, with its default settings, which sync each commit. The table is the
// usual event store: a unique index on key and version rejects a concurrent append. Its own methods are the minimal
// client.
import { execFileSync, spawn } from 'node:child_process';
import { chmodSync, chownSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { freeAddress } from '../processes.mjs';
import { openSocket, VALUE, versionOf, whenReady } from './data.mjs';
import { postgresLibrary } from './peer-libraries.mjs';

/** Each of the two clients has this many. */
const CONNECTIONS = 64;
/** PostgreSQL refuses to run as root, so root runs it as the user nobody. */
const USER = process.getuid() === 0 ? { uid: 65_534, gid: 65_534 } : {};
const STATEMENTS = {
  append: 'INSERT INTO events (key, version, value) VALUES ($1, $2, $3)',
  latest: 'SELECT * FROM events WHERE key = $1 ORDER BY version DESC LIMIT 1',
  history: 'SELECT * FROM events WHERE key = $1 ORDER BY version',
};

export class Postgres {
  #processes;
  #port;
  #server;
  #idle = [];
  clients = { library: null, minimal: this };

  /** `program` is the path of `postgres`. `initdb` must be in the same folder. */
  static async start(processes, program) {
    const system = new Postgres();
    const folder = processes.newFolder();
    if (USER.uid !== undefined) {
      chmodSync(dirname(folder), 0o711);
      chownSync(folder, USER.uid, USER.gid);
    }
    const options = { ...USER, cwd: folder, stdio: ['ignore', 'ignore', 'inherit'] };
    const initdb = join(dirname(program), 'initdb');
    execFileSync(initdb, ['-D', folder, '-U', 'bench', '-A', 'trust', '--no-locale', '--no-sync'], options);
    system.label = `PostgreSQL ${versionOf(program)}`;
    system.#processes = processes;
    system.#port = (await freeAddress()).split(':')[1];
    const flags = ['-D', folder, '-h', '127.0.0.1', '-p', system.#port, '-k', '', '-N', `${3 * CONNECTIONS}`];
    const child = spawn(program, flags, { ...options, stdio: 'ignore' });
    process.on('exit', () => child.kill('SIGQUIT'));
    system.#server = { child };
    return system;
  }

  /** The index is created after the rows, which is faster and gives a more compact index. */
  async load(data) {
    const connection = await whenReady(() => Connection.open(this.#port));
    await connection.query('CREATE TABLE events (id bigserial, key text, version int, value text)');
    let version = 0;
    for (const keys of data.chunks(50_000)) {
      const rows = `unnest('{${keys.join()}}'::text[]) WITH ORDINALITY AS given (key, number)`;
      const columns = `key, ${version} + number, '${VALUE}'`;
      await connection.query(`INSERT INTO events (key, version, value) SELECT ${columns} FROM ${rows}`);
      version += keys.length;
    }
    await connection.query('ALTER TABLE events ADD PRIMARY KEY (key, version)');
    await connection.query('VACUUM ANALYZE events');
    await connection.query('CHECKPOINT');
    this.#idle = [connection];
    while (this.#idle.length < CONNECTIONS) this.#idle.push(await Connection.open(this.#port));
    const preparations = Object.entries(STATEMENTS).map(([name, sql]) => `PREPARE ${name} AS ${sql}`);
    for (const each of this.#idle) await each.query(preparations.join(';'));
    this.clients.library = postgresLibrary(this.#port, CONNECTIONS, STATEMENTS);
  }

  async #query(sql) {
    const connection = this.#idle.pop();
    const rowCount = await connection.query(sql);
    this.#idle.push(connection);
    return rowCount;
  }

  async appendIf(key, position) {
    await this.#query(`EXECUTE append ('${key}', ${position + 1}, '${VALUE}')`);
    return position + 1;
  }

  readLatest(key) {
    return this.#query(`EXECUTE latest ('${key}')`);
  }

  readHistory(key) {
    return this.#query(`EXECUTE history ('${key}')`);
  }

  async end() {
    for (const connection of this.#idle) connection.close();
    await this.clients.library?.close();
    await this.#processes.stop(this.#server);
  }
}

/** The simple query protocol, one query at a time. It counts the rows of a result and does not decode them. */
class Connection {
  #socket;
  #input = Buffer.alloc(0);
  #pending = null;
  #rowCount = 0;

  static async open(port) {
    const connection = new Connection();
    connection.#socket = (await openSocket(port)).on('data', (chunk) => connection.#receive(chunk));
    const protocolVersion = '\0\x03\0\0';
    await connection.#send('', `${protocolVersion}user\0bench\0database\0postgres\0\0`);
    return connection;
  }

  query(sql) {
    return this.#send('Q', `${sql}\0`);
  }

  close() {
    this.#socket.destroy();
  }

  #send(type, body) {
    const message = Buffer.from(`${type}\0\0\0\0${body}`, 'latin1');
    message.writeUInt32BE(4 + body.length, type.length);
    this.#socket.write(message);
    this.#rowCount = 0;
    return new Promise((resolve, reject) => {
      this.#pending = { resolve, reject };
    });
  }

  #receive(chunk) {
    const input = this.#input.length === 0 ? chunk : Buffer.concat([this.#input, chunk]);
    let at = 0;
    while (at + 5 <= input.length) {
      const end = at + 1 + input.readUInt32BE(at + 1);
      if (end > input.length) break;
      const type = String.fromCharCode(input[at]);
      if (type === 'D') this.#rowCount++;
      if (type === 'E') this.#pending.reject(new Error(input.toString('latin1', at + 5, end)));
      if (type === 'Z') this.#pending.resolve(this.#rowCount);
      at = end;
    }
    this.#input = input.subarray(at);
  }
}
