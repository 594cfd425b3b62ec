// Every case for clients.
import type { ClientCase } from '../case.ts';
import { appendCases } from './append.ts';
import { ensureCases } from './ensure.ts';
import { environmentCases } from './environment.ts';
import { errorCases } from './errors.ts';
import { frameCases } from './frames.ts';
import { handshakeCases } from './handshake.ts';
import { producerCases } from './producer.ts';
import { readCases } from './read.ts';
import { replacementCases } from './replacement.ts';
import { shutdownCases } from './shutdown.ts';
import { tableCases } from './table.ts';
import { workCases } from './work.ts';

export const clientCases: readonly ClientCase[] = [
  ...handshakeCases,
  ...frameCases,
  ...errorCases,
  ...appendCases,
  ...producerCases,
  ...readCases,
  ...replacementCases,
  ...workCases,
  ...shutdownCases,
  ...ensureCases,
  ...environmentCases,
  ...tableCases,
];
