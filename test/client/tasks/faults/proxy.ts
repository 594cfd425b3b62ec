// A proxy that loses one response, after the server has executed its request.
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { PREFACE_SIZE } from '../../../../src/wire/limits.ts';

const LENGTH_SIZE = 4;

/**
 * Passes `count` response frames, and closes the connection instead of passing the next. `beforeClose` runs
 * while the client still waits for that response. Later connections work normally.
 */
export async function loseResponse({ port }, count, beforeClose) {
  let frames = 0;
  const listener = createServer({ noDelay: true }, async (client) => {
    const upstream = connect({ port, host: '127.0.0.1', noDelay: true });
    client.on('error', () => {}).on('close', () => upstream.destroy());
    client.pipe(upstream);
    try {
      for await (const part of partsOf(upstream)) {
        if (part.length > PREFACE_SIZE && frames++ === count) {
          listener.emit('lost');
          return await beforeClose();
        }
        client.write(part);
      }
    } catch {
      // The test has ended the client or the server.
    } finally {
      client.destroy();
    }
  });
  await once(listener.unref().listen(0, '127.0.0.1'), 'listening');
  return {
    address: `127.0.0.1:${listener.address().port}`,
    lost: once(listener, 'lost'),
    /** Starts counting again, to lose another response. */
    loseAfter: (more) => (frames = count - more),
    hasLost: () => frames > count,
  };
}

/** Yields the preface, and then each frame. */
async function* partsOf(socket) {
  let buffered = Buffer.alloc(0);
  let hasPreface = false;
  for await (const chunk of socket) {
    buffered = Buffer.concat([buffered, chunk]);
    while (buffered.length >= LENGTH_SIZE) {
      const size = hasPreface ? LENGTH_SIZE + buffered.readUInt32BE() : PREFACE_SIZE;
      if (buffered.length < size) break;
      hasPreface = true;
      yield buffered.subarray(0, size);
      buffered = buffered.subarray(size);
    }
  }
}
