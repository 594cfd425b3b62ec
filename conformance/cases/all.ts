// Every case of the suite, in the order in which reports show them.
import type { Case } from '../engine/case.ts';
import { alwaysCases } from './always.ts';
import { authCases } from './auth.ts';
import { batchCases, recordCases } from './batches.ts';
import { clusterCases } from './cluster.ts';
import { catchUpCase } from './cluster-catch-up.ts';
import { clusterFeatureCases } from './cluster-features.ts';
import { rollbackCases } from './rollback.ts';
import { compactionCases } from './compaction/index.ts';
import { expectedOffsetCases, fenceCases, positionCases } from './conditional.ts';
import { durabilityCases } from './durability.ts';
import { frameCases } from './frames.ts';
import { groupCases } from './groups/index.ts';
import { helloCases } from './hello.ts';
import { httpCases } from './http.ts';
import { idempotenceCases } from './idempotence.ts';
import { idleCases, stopCases } from './idle.ts';
import { jobCases } from './jobs/index.ts';
import { listenerCases, peerCases, tlsCases } from './listener.ts';
import { logCases, trimCases } from './logs.ts';
import { originCases } from './origin.ts';
import { extCases, payloadCases } from './payload.ts';
import { pipelinedCases } from './pipelined/index.ts';
import { prefaceCases } from './preface.ts';
import { pressureCases } from './pressure.ts';
import { produceCases } from './produce.ts';
import { readCases } from './read.ts';
import { requestCases } from './requests.ts';
import { restartCases } from './restarts/index.ts';
import { budgetCases } from './budget.ts';
import { scheduleCases } from './schedules/index.ts';
import { sessionCases } from './session.ts';
import { alterCases, nodeCases, retentionCases, trashCases } from './settings.ts';
import { streamingCases } from './streaming.ts';
import { vectorCases } from './vectors.ts';
import { idempotencyKeyCases } from './idempotency-keys.ts';
import { keyIndexCases } from './keys/index.ts';
import { likeProduceCases } from './appends/like-produce.ts';
import { logStateCases } from './appends/log-states.ts';
import { extensionOpCases } from './extension-ops.ts';

export const allCases: readonly Case[] = [
  ...listenerCases, ...prefaceCases, ...frameCases, ...requestCases, ...helloCases, ...sessionCases, ...idleCases, ...pressureCases,
  ...payloadCases, ...extCases, ...vectorCases, ...logCases, ...trimCases, ...alterCases, ...trashCases, ...retentionCases, ...nodeCases,
  ...batchCases, ...recordCases, ...produceCases, ...readCases,
  ...idempotenceCases, ...expectedOffsetCases, ...fenceCases, ...positionCases, ...streamingCases,
  ...originCases, ...groupCases, ...jobCases,
  ...idempotencyKeyCases, ...keyIndexCases, ...scheduleCases, ...budgetCases, ...compactionCases,
  ...rollbackCases,
  ...likeProduceCases, ...logStateCases, ...extensionOpCases,
  ...httpCases, ...tlsCases, ...peerCases, ...authCases, ...stopCases, ...durabilityCases,
  ...restartCases, ...pipelinedCases, ...clusterCases, catchUpCase, ...clusterFeatureCases, ...alwaysCases,
];
