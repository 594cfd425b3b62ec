// Records the calls that observed-services.mjs reports, and pauses chosen ones. A fault therefore happens at an
// exact point of a task, however slow the machine is.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import * as assert from 'uvu/assert';
import { until } from '../../support/sidecar.ts';
import { TIMEOUT_MS } from '../local-processes.ts';

const matches = (call, fields) => Object.entries(fields).every(([name, value]) => call[name] === value);

export class Observer {
  calls = [];
  #breakpoints = [];
  #server = createServer((request, response) => {
    // An app can be killed in the middle of a report.
    json(request).then(
      (call) => this.#record(call, response),
      () => {},
    );
  });

  async listen() {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${this.#server.address().port}`;
  }

  #record(call, response) {
    const resume = () => response.headersSent || response.writeHead(204, { connection: 'close' }).end();
    this.calls.push({ ...call, atMs: performance.now(), resume });
    if (!this.#breakpoints.some((fields) => matches(call, fields))) resume();
  }

  /** Replaces the breakpoints, and resumes the calls that match none of the new ones. */
  pauseAt(breakpoints) {
    this.#breakpoints = breakpoints;
    for (const call of this.calls) {
      if (!breakpoints.some((fields) => matches(call, fields))) call.resume();
    }
  }

  all(fields, from = 0) {
    return this.calls.slice(from).filter((call) => matches(call, fields));
  }

  /** Waits for the first matching call at or after the index `from`. */
  sees(fields, from = 0) {
    return until(() => this.all(fields, from)[0], TIMEOUT_MS).catch(() =>
      assert.unreachable(`no call has ${JSON.stringify(fields)}: ${JSON.stringify(this.calls.slice(-30))}`),
    );
  }

  close() {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}
