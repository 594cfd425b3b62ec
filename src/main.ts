// Entry of dist/sidelog.cjs: run, it is the command line; imported, it is the client library. Neither loads the
// other, and the library loads the server when `serve` is called.
import type { EmbeddedSidecar, ServeOptions } from './client/serve.ts';

type Library = typeof import('./client/client.ts');

declare const require: { (path: string): unknown; main: unknown };
declare const module: unknown;

/** Set by start/program.ts. It applies to one load, because a task may import another copy as the library. */
const LAUNCHED = Symbol.for('sidelog.isProgram');
const isProgram = require.main === module || LAUNCHED in globalThis;
Reflect.deleteProperty(globalThis, LAUNCHED);

// One by one, because Node finds the names of a CommonJS file's exports by reading its text.
export const {
  BatchBuilder, buildBatch, Client, connect, ErrorCode, exactJson, JobError, JobFailedError, JobIdError,
  NONE, Producer, Queue, RawProducer, SidelogError, signLink, Subscription,
} = (isProgram ? {} : require('./client/client.ts')) as Library;

export async function serve(options: ServeOptions = {}): Promise<EmbeddedSidecar> {
  return (await import('./embedded.ts')).serve(options);
}

/** The bundler renames a class that refers to itself or shares its name, but loggers show that of an error's class. */
function nameClasses(): void {
  const classes = {
    BatchBuilder, Client, JobError, JobFailedError, JobIdError, Producer, Queue, RawProducer, SidelogError,
    Subscription,
  };
  for (const [name, value] of Object.entries(classes)) Object.defineProperty(value, 'name', { value: name });
}

if (isProgram) void import('./cli/main.ts').then(({ runProgram }) => runProgram());
else nameClasses();
