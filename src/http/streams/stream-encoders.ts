// The two forms in which a stream's records are sent: as a response body, and as a server-sent event.
import { NO_BODY } from '../body.ts';
import { notReadableAsStream } from '../compaction/streams.ts';
import type { Encoder } from '../encodings.ts';
import { dataEvent, formatOf } from './stream-format.ts';
import { formatOffset, formatUid, type StreamInfo } from './stream-offset.ts';

export function bodyEncoder({ logUid, contentType }: StreamInfo): Encoder {
  const { add, finish } = formatOf(contentType);
  return {
    id: `stream ${formatUid(logUid)} ${contentType}`,
    countMax: Infinity,
    add(body, record) {
      // The log may have become compacted after the read began.
      if (record.isCopy) throw notReadableAsStream();
      add(body, record.value() ?? NO_BODY);
    },
    finish,
  };
}

export function eventEncoder(state: StreamInfo): Encoder {
  const encoder = bodyEncoder(state);
  return {
    ...encoder,
    id: `event ${encoder.id}`,
    finish(values, nextOffset) {
      const body = encoder.finish(values, nextOffset);
      const text = formatOf(state.contentType).base64 ? Buffer.from(body.toString('base64')) : body;
      return dataEvent(text, formatOffset(state.logUid, nextOffset));
    },
  };
}
