// Bugs that show only at the exact value of a limit: `<` instead of `<=`, or rounding in the wrong direction.
import { mutantsIn } from './marked.ts';

export const boundaryMutants = [
  ...mutantsIn('src/replica/upkeep.ts', [
    {
      name: 'retention-one-batch-too-many',
      bug: 'size retention removes the batch in which the limit falls',
      at: '«total - bytes < retainBytes»',
      code: 'total - bytes + bytes / (segment.nextOffset - segment.firstOffset) <= retainBytes',
    },
    {
      name: 'retention-one-check-early',
      bug: 'age retention removes the records that would expire before its next check',
      at: 'ages.expired(descriptor.uid, «clock.passedMs()»',
      code: 'clock.passedMs() + RETENTION_EVERY_MS',
    },
  ]),
  ...mutantsIn('src/wire/session/life.ts', [
    {
      name: 'flood-limit-exclusive',
      bug: 'exactly 10,000 frames without effect are too many',
      at: 'NO_EFFECT_FRAMES_MAX = «10_000»',
      code: '9_999',
    },
    {
      name: 'flood-limit-one-more',
      bug: '10,001 frames without effect are tolerated',
      at: 'NO_EFFECT_FRAMES_MAX = «10_000»',
      code: '10_001',
    },
    {
      name: 'idle-rounded-down',
      bug: 'idle_ms is rounded down to whole seconds',
      at: 'silentMs >= «this.#limitMs»)',
      code: 'this.#limitMs - (this.#limitMs % 1_000)',
    },
  ]),
  ...mutantsIn('src/wire/frame.ts', [
    {
      name: 'early-frame-limit-exclusive',
      bug: 'a HELLO of length 16,384 is too large',
      at: '«length > this.maxFrame»',
      code: 'length > this.maxFrame || (length === 16_384 && this.maxFrame === length)',
    },
  ]),
  ...mutantsIn('src/wire/log-rules.ts', [
    {
      name: 'interval-minimum-exclusive',
      bug: 'an interval_ms of 1 is refused',
      at: '«intervalMs >= 1»',
      code: 'intervalMs > 1',
    },
  ]),
  ...mutantsIn('src/wire/batch.ts', [
    {
      name: 'compressed-minimum-exclusive',
      bug: 'a compressed body of exactly 4 bytes is refused',
      at: '«end - start < 4»',
      code: 'end - start <= 4',
    },
  ]),
  ...mutantsIn('src/wire/layout.ts', [
    {
      name: 'list-frame-one-byte-over',
      bug: "a frame of a list can exceed the client's max_frame by one byte",
      at: 'size + scratch.length > «maxFrame»',
      code: 'maxFrame + 5',
    },
    {
      name: 'group-rate-span-minimum-exclusive',
      bug: 'a rate_per_ms of 100 is refused',
      at: 'const fault = «faultOf(value, sofar)»;',
      code: "wire === 'rate_per_ms' && value === 100 ? {} : faultOf(value, sofar)",
    },
    {
      name: 'group-timeout-minimum-exclusive',
      bug: 'a timeout_ms of 100 is refused',
      at: 'const fault = «faultOf(value, sofar)»;',
      code: "wire === 'timeout_ms' && value === 100 ? {} : faultOf(value, sofar)",
    },
    {
      name: 'completions-limit-exclusive',
      bug: 'exactly 1,000 completions are refused',
      at: 'const fault = «faultOf(value, sofar)»;',
      code: "wire === 'completions' && value.length === 1_000 ? {} : faultOf(value, sofar)",
    },
    {
      name: 'search-error-limit-exclusive',
      bug: 'an error filter of exactly 1,024 bytes is refused',
      at: 'const fault = «faultOf(value, sofar)»;',
      code: "wire === 'error' && value.length === 1_024 ? {} : faultOf(value, sofar)",
    },
    {
      name: 'cron-cursor-limit-one-more',
      bug: 'LIST_CRONS accepts a cursor of 201 bytes',
      at: 'const fault = «faultOf(value, sofar)»;',
      code: "wire === 'after' && value.length === 201 ? null : faultOf(value, sofar)",
    },
  ]),
  // The server lists a few hundred elements at a time, which never fill a frame.
  ...mutantsIn('src/serve/listing.ts', [
    {
      name: 'list-frame-one-byte-over',
      bug: "a frame of a list can exceed the client's max_frame by one byte",
      at: 'items.length : «PIECE_LENGTH»',
      code: 'items.length',
    },
  ]),
  ...mutantsIn('src/serve/reads/fetch.ts', [
    {
      name: 'fetch-omits-frame-overhead',
      bug: 'only the batches of a FETCH response count toward max_frame',
      at: 'peerMaxFrame - «READ_OVERHEAD_SIZE»',
      code: '0',
    },
    {
      name: 'min-bytes-one-short',
      bug: 'a FETCH stops waiting one byte short of min_bytes',
      at: 'Math.min(«request.minBytes»,',
      code: 'request.minBytes - 1',
    },
  ]),
  ...mutantsIn('src/replica/budget.ts', [
    {
      name: 'budget-exclusive',
      bug: 'a log whose size equals its budget accepts records',
      at: 'replica.log.sizeBytes - «budgetBytes»',
      code: 'budgetBytes + 1',
    },
    {
      name: 'budget-one-byte-early',
      bug: 'a log is full one byte below its budget',
      at: 'replica.log.sizeBytes - «budgetBytes»',
      code: 'budgetBytes - 1',
    },
    {
      name: 'drop-read-rounds-up',
      bug: 'drop-read trims the last batch once the readers have passed its first record',
      at: '«lowest >= committedEnd»',
      code: 'lowest >= committedEnd || lowest > log.offsetAtIndex(log.indexOfOffset(committedEnd - 1))',
    },
  ]),
  ...mutantsIn('src/features/groups/dispatcher.ts', [
    {
      name: 'group-size-limit-one-more',
      bug: 'the records of a claim can have one byte more than 4 MiB',
      at: 'bytes > «maxBytes» && picked',
      code: `maxBytes < CLAIM_BYTES_MAX ? maxBytes
        : maxBytes + 1 + (picked.length + 1) * (claimedSizeOf(record) - bytesOf(record).length)`,
    },
  ]),
  ...mutantsIn('src/features/key-index/page.ts', [
    {
      name: 'key-page-default-one-more',
      bug: 'a page without max_bytes can have one byte more than 1 MiB',
      at: 'this.#bytes > «this.#bytesMax» &&',
      code: `this.#bytesMax < wire.KEY_PAGE_BYTES_MAX ? this.#bytesMax
        : this.#bytesMax + 1 + (this.records.length + 1) * wire.KEYED_RECORD_OVERHEAD_SIZE`,
    },
  ]),
  ...mutantsIn('src/features/schedules/requests.ts', [
    {
      name: 'scheduled-delay-rounded-down',
      bug: 'a delay is rounded down to whole seconds',
      at: 'return nowMs + «aheadMs»;',
      code: 'flags & wire.SCHEDULE_AFTER ? aheadMs - (aheadMs % 1_000) : aheadMs',
    },
  ]),
  ...mutantsIn('src/wire/groups/groups.ts', [
    {
      name: 'group-extend-limit-exclusive',
      bug: 'EXTEND refuses a lease of exactly 12 hours',
      at: 'value >= min && value <= «max»)',
      code: 'min === 1 && max === LEASE_MS_MAX ? max - 1 : max',
    },
    {
      name: 'group-extend-limit-one-more',
      bug: 'EXTEND accepts a lease of 12 hours and 1 ms',
      at: 'value >= min && value <= «max»)',
      code: 'min === 1 && max === LEASE_MS_MAX ? max + 1 : max',
    },
  ]),
  ...mutantsIn('src/wire/groups/lanes.ts', [
    {
      name: 'group-lane-key-truncated-late',
      bug: "a lane's key of 257 bytes is not truncated",
      at: 'key.length > «LANE_KEY_SIZE_MAX»',
      code: 'LANE_KEY_SIZE_MAX + 1',
    },
  ]),
  ...mutantsIn('src/features/groups/lanes/largest-lanes.ts', [
    {
      name: 'group-lane-key-truncated-late',
      bug: "a lane's key of 257 bytes is not truncated",
      at: '«LANE_KEY_SIZE_MAX + 1»',
      code: 'LANE_KEY_SIZE_MAX + 2',
    },
  ]),
  ...mutantsIn('src/wire/groups/job-search/messages.ts', [
    {
      name: 'search-key-limit-exclusive',
      bug: 'a key filter of exactly 65,535 bytes is refused',
      at: '«size <= sizeMax»',
      code: 'size <= Math.min(sizeMax, RECORD_KEY_SIZE_MAX - 1)',
    },
  ]),
  ...mutantsIn('src/wire/schedules/cron.ts', [
    {
      name: 'cron-text-limit-exclusive',
      bug: 'an expression of exactly 256 bytes is refused',
      at: '«Buffer.byteLength(text) > limit»',
      code: 'Buffer.byteLength(text) >= limit',
    },
  ]),
];
