// Optional protocol features. The client offers their bits in HELLO, and the response says which features are
// active on that connection.
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { FEATURE, FEATURE_NAMES, FEATURE_TABLE } from '../wire/features.ts';
import type { ServerFeatures, ServerInfo } from './types.ts';

export type Feature = keyof ServerFeatures;

/** No call requires `attempts`, `tableStart` or `prevTerm`, so the client does not report them. */
const REPORTED = FEATURE_NAMES.filter(
  (name): name is Feature => name !== 'attempts' && name !== 'tableStart' && name !== 'prevTerm',
);

export function featuresOf(bits: number): ServerFeatures {
  return Object.fromEntries(REPORTED.map((name) => [name, (bits & FEATURE[name]) !== 0])) as ServerFeatures;
}

const NAMES_BY_MASK: ReadonlyMap<number, Feature> = new Map(REPORTED.map((name) => [FEATURE[name], name]));

/** Returns undefined for the mask 0, which an op without a feature has. */
export function featureOfMask(mask: number): Feature | undefined {
  return NAMES_BY_MASK.get(mask);
}

export function lacksFeature({ node, server }: ServerInfo, feature: Feature): ProtocolError {
  const advice = 'install the current release on all nodes, then run "sidelog upgrade finalize"';
  const message = `node ${node} (${server}) runs a build without ${FEATURE_TABLE[feature].noun}: ${advice}`;
  return new ProtocolError(ErrorCode.UNSUPPORTED_FEATURE, { message });
}
