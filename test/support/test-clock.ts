// The clocks of a server in its own process, which a test can step and speed up.
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Server, temporaryFolder, until } from './sidecar.ts';

/** The server reads its offset and speed from a file at startup and on SIGUSR2, and then deletes the file. */
const CLOCK = `
const { readFileSync, rmSync } = require('node:fs');
const real = performance.now.bind(performance), began = Date.now() - real();
let setting = { offsetMs: 0, speed: 1 }, since = real(), ranMs = since;
const now = () => ranMs + (real() - since) * setting.speed;
const read = () => {
  [ranMs, since] = [now(), real()];
  setting = JSON.parse(readFileSync(process.env.TEST_CLOCK, 'utf8'));
  rmSync(process.env.TEST_CLOCK);
};
performance.now = now;
Date.now = () => Math.floor(began + now() + setting.offsetMs);
read();
process.on('SIGUSR2', read);
`;

export class TestClock {
  readonly env: Record<string, string>;
  readonly #file: string;

  constructor(offsetMs = 0) {
    const folder = temporaryFolder();
    const program = join(folder, 'clock.cjs');
    this.#file = join(folder, 'offset');
    this.env = { NODE_OPTIONS: `--require ${program}`, TEST_CLOCK: this.#file };
    writeFileSync(program, CLOCK);
    this.set(offsetMs);
  }

  /** Call it before each restart. */
  set(offsetMs: number, speed = 1): void {
    writeFileSync(this.#file, JSON.stringify({ offsetMs, speed }));
  }

  async jump(server: Server, offsetMs: number, speed = 1): Promise<void> {
    this.set(offsetMs, speed);
    server.child.kill('SIGUSR2');
    await until(() => !existsSync(this.#file));
  }
}
