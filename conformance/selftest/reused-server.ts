// A test server that runs many mutants in turn, because starting a process costs more than most cases do.
//
// Invariant: each trial begins on a server that is healthy and has no logs from earlier trials. Otherwise one
// mutant's damage would make the next mutant look caught.
import { setTimeout as delay } from 'node:timers/promises';
import type { Case } from '../engine/case.ts';
import type { CaseResult } from '../engine/result.ts';
import { referenceErrorOf, unlessBroken } from './broken-mutants.ts';
import { baseOf, behindProxy, kindOf, newServer, runOn, type TryOptions, targetOf } from './mutant-run.ts';
import type { OwnServer } from './own-server.ts';
import { isOfExtension } from './plan.ts';
import { sweep } from './sweep.ts';

/** The test build rereads its fault file every 20 ms. */
const SWITCH_MS = 25;

/** Mutants of the base protocol may take effect at startup, so they cannot be switched on later. */
export function canReuseServer(it: Case): boolean {
  return isOfExtension(it) && baseOf(it) === 'own' && it.exclusive !== true;
}

export class ReusedServer {
  readonly #program: string;
  #server: OwnServer | null = null;

  constructor(program: string) {
    this.#program = program;
  }

  async run(mutant: string, cases: readonly Case[], options: TryOptions): Promise<readonly CaseResult[]> {
    if (this.#server === null) {
      this.#server = newServer(this.#program);
      await this.#server.start();
    }
    const server = this.#server;
    const { pid, port } = server.state();
    try {
      if (kindOf(mutant) !== 'server') return await behindProxy(mutant, cases, server, options);
      await switchMutant(server, mutant.slice('srv:'.length));
      return unlessBroken((await runOn(targetOf(server), cases, options)).cases, [server]);
    } finally {
      await switchMutant(server, '');
      if (server.state().pid !== pid || referenceErrorOf([server]) !== null) await this.stop();
      else await sweep({ host: '127.0.0.1', port }).catch(() => this.stop());
    }
  }

  async stop(): Promise<void> {
    await this.#server?.destroy();
    this.#server = null;
  }
}

async function switchMutant(server: OwnServer, mutant: string): Promise<void> {
  server.fault({ mutant });
  await delay(SWITCH_MS);
}
