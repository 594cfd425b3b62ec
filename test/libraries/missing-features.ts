// A server that lacks features, which the specification allows. A proxy removes their bits from each HELLO, so the
// real server neither announces nor serves them.
import type { Socket } from 'node:net';
import { FEATURE_TABLE } from '../../src/wire/features.ts';
import { proxyTo, type TcpProxy } from '../support/proxy.ts';

/** The place of `features` in a connection's bytes: after the preface, a frame header and three fields of HELLO. */
const FEATURES_AT = 8 + 12 + 10;
const HTTP_REQUEST = /^[A-Z]+ \//;

/** The server appears to lack `first` and all later features, until the proxy's `onRequest` is set to null. */
export async function proxyWithoutFeatures(
  address: string,
  first: keyof typeof FEATURE_TABLE,
): Promise<TcpProxy> {
  const mask = Buffer.alloc(8);
  mask.writeBigUInt64BE((1n << BigInt(FEATURE_TABLE[first].bit)) - 1n);
  const sizes = new WeakMap<Socket, number>();
  const proxy = await proxyTo(address);
  proxy.onRequest = (chunk, { client, upstream }) => {
    const start = sizes.get(client) ?? (HTTP_REQUEST.test(chunk.toString('latin1')) ? Infinity : 0);
    sizes.set(client, start + chunk.length);
    upstream.write(chunk.map((byte, i) => byte & (mask[start + i - FEATURES_AT] ?? 0xff)));
  };
  return proxy;
}
