// The parts of the protocol that not every server has. HELLO offers their bits, and the answer tells which
// of them may be used on that connection.
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import {
  FEATURE_GROUPS,
  FEATURE_IDEMPOTENCY,
  FEATURE_JOBS,
  FEATURE_ORIGIN,
  FEATURE_SCHEDULES,
} from '../wire/features.ts';
import type { ServerFeatures, ServerInfo } from './types.ts';

export type Feature = keyof ServerFeatures;

const NAMES: Readonly<Record<Feature, string>> = {
  originCursor: 'origin cursors',
  groups: 'groups',
  jobs: 'the management of groups and jobs',
  schedules: 'scheduled records',
  idempotencyKeys: 'idempotency keys',
};

export function featuresOf(bits: number): ServerFeatures {
  return {
    originCursor: (bits & FEATURE_ORIGIN) !== 0,
    groups: (bits & FEATURE_GROUPS) !== 0,
    jobs: (bits & FEATURE_JOBS) !== 0,
    schedules: (bits & FEATURE_SCHEDULES) !== 0,
    idempotencyKeys: (bits & FEATURE_IDEMPOTENCY) !== 0,
  };
}

export function lacksFeature({ node, server }: ServerInfo, feature: Feature): ProtocolError {
  const advice = 'install the current release on all nodes, then run "sidelog cluster upgrade"';
  const message = `node ${node} (${server}) runs a build without ${NAMES[feature]}: ${advice}`;
  return new ProtocolError(ErrorCode.UNSUPPORTED_FEATURE, { message });
}
