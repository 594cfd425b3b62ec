// Loses one response, after the server has executed its request.
import { PREFACE_SIZE } from '../../../../src/wire/limits.ts';
import { proxyTo } from '../../../support/proxy.ts';

const LENGTH_SIZE = 4;

/**
 * Passes `count` response frames, and closes the connection instead of passing the next. `beforeClose` runs
 * while the client still waits for that response. Later connections work normally.
 */
export async function loseResponse({ port }, count, beforeClose) {
  const proxy = await proxyTo(port);
  const splitters = new Map();
  let frames = 0;
  const lost = new Promise((resolve) => {
    proxy.onResponse = async (chunk, { client, upstream }) => {
      if (!splitters.has(client)) splitters.set(client, splitter());
      for (const part of splitters.get(client)(chunk)) {
        if (part.length > PREFACE_SIZE && frames++ === count) {
          // The client must keep waiting even if `beforeClose` stops the server.
          upstream.removeAllListeners('close').destroy();
          resolve();
          await Promise.allSettled([beforeClose()]);
          return client.destroy();
        }
        client.write(part);
      }
    };
  });
  return {
    address: proxy.address,
    lost,
    /** Starts counting again, to lose another response. */
    loseAfter: (more) => (frames = count - more),
    hasLost: () => frames > count,
  };
}

/** Returns a function that takes the chunks of one connection, and yields the preface and then each frame. */
function splitter() {
  let buffered = Buffer.alloc(0);
  let hasPreface = false;
  return function* (chunk) {
    buffered = Buffer.concat([buffered, chunk]);
    while (buffered.length >= LENGTH_SIZE) {
      const size = hasPreface ? LENGTH_SIZE + buffered.readUInt32BE() : PREFACE_SIZE;
      if (buffered.length < size) return;
      const part = buffered.subarray(0, size);
      buffered = buffered.subarray(size);
      hasPreface = true;
      yield part;
    }
  };
}
