// Every case for clients.
import type { ClientCase } from '../case.ts';
import { seededCases } from '../seeded/cases.ts';
import { appendCases } from './append.ts';
import { deliveryCases } from './delivery.ts';
import { ensureCases } from './ensure.ts';
import { enduranceCases } from './endurance.ts';
import { environmentCases } from './environment.ts';
import { errorCases } from './errors.ts';
import { failoverCases } from './failover.ts';
import { frameCases } from './frames.ts';
import { handshakeCases } from './handshake.ts';
import { leaseCases } from './leases.ts';
import { livenessCases } from './liveness.ts';
import { outcomeCases } from './outcomes.ts';
import { pacingCases } from './pacing.ts';
import { positionCases } from './position.ts';
import { producerCases } from './producer.ts';
import { producerErrorCases } from './producer-errors.ts';
import { readCases } from './read.ts';
import { readErrorCases } from './read-errors.ts';
import { replacementCases } from './replacement.ts';
import { shutdownCases } from './shutdown.ts';
import { tableCases } from './table.ts';
import { workCases } from './work.ts';
import { workerLoopCases } from './worker-loop.ts';

export const clientCases: readonly ClientCase[] = [
  ...handshakeCases,
  ...frameCases,
  ...livenessCases,
  ...failoverCases,
  ...errorCases,
  ...appendCases,
  ...outcomeCases,
  ...producerCases,
  ...producerErrorCases,
  ...readCases,
  ...deliveryCases,
  ...readErrorCases,
  ...positionCases,
  ...replacementCases,
  ...workCases,
  ...workerLoopCases,
  ...leaseCases,
  ...shutdownCases,
  ...ensureCases,
  ...environmentCases,
  ...tableCases,
  ...pacingCases,
  ...enduranceCases,
  ...seededCases,
];
