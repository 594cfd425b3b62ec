// Random numbers for producer ids, stamp tables and the tickets of joins.
import type { NodeService } from '../serve/service.ts';

/** Returns 53 random bits, which is the most that a number holds exactly. */
export function randomId(service: NodeService): number {
  const bytes = service.parts.context.randomBytes(8);
  return (bytes.readUInt32BE(0) >>> 11) * 2 ** 32 + bytes.readUInt32BE(4);
}
