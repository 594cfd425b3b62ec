// Entry of dist/sidelog.cjs: run, it is the command line; imported, it is the client library.
import { Exit } from './cli/command.ts';
import { endProcess } from './cli/interrupt.ts';
import { runCli } from './cli/main.ts';
import {
  BatchBuilder, buildBatch, Client, connect, ErrorCode, JobError, LocalCode, NONE, Producer, RawProducer,
  SidelogError, Subscription,
} from './client/client.ts';
import { serve } from './embedded.ts';

// One by one, because Node finds the names of a CommonJS file's exports by reading its text.
export {
  BatchBuilder, buildBatch, Client, connect, ErrorCode, JobError, LocalCode, NONE, Producer, RawProducer,
  serve, SidelogError, Subscription,
};

// The bundler renames a class that refers to itself or shares its name, but loggers show that of an error's class.
const CLASSES = { BatchBuilder, Client, JobError, Producer, RawProducer, SidelogError, Subscription };
for (const [name, value] of Object.entries(CLASSES)) {
  Object.defineProperty(value, 'name', { value: name });
}

declare const require: { main: unknown };
declare const module: unknown;

if (require.main === module) {
  // Node ends a process that has nothing to wait for. If the command is not done then, it has failed.
  process.exitCode = Exit.failed;
  void runCli(process.argv.slice(2)).then(endProcess);
}
