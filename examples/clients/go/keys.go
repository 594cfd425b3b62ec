package sidelog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
)

// CreateLogWithKeyIndex is CreateLog for a log that supports FetchKey and AppendIf. It also enables the index of
// an existing log, which must accept only uncompressed batches.
func (c *Client) CreateLogWithKeyIndex(ctx context.Context, log string) error {
	// This check comes first, so that a server without key indexes is not left with a new log.
	var isEnabled bool
	describe := &request{op: opDescribeKeyIndex, needs: featureKeys, acceptsNewCluster: true}
	describe.payload = message{}.text(log).sized(nil)
	describe.parse = func(r *reader) { isEnabled, _, _ = r.u8() != 0, r.take(32), r.end() }
	if err := c.call(ctx, describe); isEnabled || err != nil && !errors.Is(err, LogNotFound) {
		return err
	}
	if err := c.createLog(ctx, log, LogSettings{KeyIndex: true}); err != nil {
		return err
	}
	payload := message{}.text(log).flag(true).sized(nil)
	return c.call(ctx, &request{op: opSetKeyIndex, payload: payload, parse: readEmpty, needs: featureKeys})
}

// FetchKeyOptions may be left at its zero value, which reads the whole history of a key. On a compacted log, it reads
// the records that the log still has.
type FetchKeyOptions struct {
	From  uint64 // the first offset to consider, or Earliest for the records that retention has kept
	Last  bool   // return only the newest record
	Limit int    // return at most this many records; 0 means no limit
}

// A KeyHistory holds the records of one key, oldest first.
type KeyHistory struct {
	Records    []Record
	NextOffset uint64 // how far the read looked; use it as the key's condition, or as From to continue
	IsComplete bool   // false if Limit ended the read before the end of the log
}

// FetchKey returns the records of one key, including all that were acknowledged before the call. The error is
// OffsetOutOfRange if retention may have removed some of them, unless From is Earliest or the log is compacted.
//
// FetchKey and AppendIf use the log that this client first saw under the name, because an offset is valid in one
// log only. If that log is replaced, they fail with LogChanged or WrongCluster until you call Forget.
func (c *Client) FetchKey(ctx context.Context, log, key string, options FetchKeyOptions) (KeyHistory, error) {
	const flagLinearizable, flagLast = 1, 2
	if options.Limit < 0 {
		return KeyHistory{}, permanent(InvalidArgument, "Limit must be 0 or more, not %d", options.Limit)
	}
	if err := checkOffset(options.From); err != nil && options.From != Earliest {
		return KeyHistory{}, err
	}
	flags, limit := uint8(flagLinearizable), cmp.Or(options.Limit, math.MaxInt)
	if options.Last {
		flags |= flagLast
	}
	var history KeyHistory
	for from := keyReadStart(options.From, options.Last); !history.IsComplete && len(history.Records) < limit; {
		pin := c.keyedPin(log)
		if pin == nil && options.From != 0 && options.From != Earliest {
			pin = c.identityOf(log)
		}
		var page KeyHistory
		var seen message
		r := &request{op: opFetchKey, needs: featureKeys, acceptsNewCluster: c.isForgotten(log)}
		r.payload = message{}.text(log).bytes([]byte(key)).u8(flags).u64(from).
			u16(uint16(min(limit-len(history.Records), math.MaxUint16))).u32(0).sized(pin)
		r.parse = func(answer *reader) { page, seen = readKeyPage(answer, pin) }
		if err := c.call(ctx, r); err != nil {
			start, isTrimmed := startAfter(err, from)
			if !isTrimmed || options.From != Earliest || len(history.Records) > 0 {
				return KeyHistory{}, err
			}
			from = start
			continue
		}
		c.remember(log, seen)
		// If a concurrent call has seen another log, the next request fails with LogChanged.
		if first, _ := c.keyedPins.LoadOrStore(log, seen); bytes.Equal(first.(message), seen) {
			page.Records = append(history.Records, page.Records...)
			history, from = page, page.NextOffset
		}
	}
	return history, nil
}

// keyReadStart converts a caller's start to the field "from" of FETCH_KEY. In a compacted log, the offset 0 stands
// for the earliest record, and a read from any other offset skips the copy that replaces a key's trimmed records.
// In any other log, a read from 0 fails after a trim.
func keyReadStart(from uint64, isLast bool) uint64 {
	switch {
	case from == Earliest:
		return 0
	case from == 0 && isLast:
		return none // A trim does not matter if the key has a record.
	}
	return from
}

// startAfter returns the log's start if err reports that retention has moved it past from.
func startAfter(err error, from uint64) (start uint64, isTrimmed bool) {
	refusal, ok := errors.AsType[*ServerError](err)
	if !ok || !errors.Is(refusal, OffsetOutOfRange) {
		return 0, false
	}
	return refusal.RangeStart, refusal.RangeStart > from
}

// readKeyPage also returns the log_uid field of the response, or pin if the response has none.
func readKeyPage(r *reader, pin message) (page KeyHistory, seen message) {
	const tlvFirstIsCopy = 3
	next, _, committedEnd := r.u64(), r.u64(), r.u64()
	page.NextOffset, page.IsComplete = next, next >= committedEnd
	for range r.u16() {
		offset, appendTime := r.u64(), r.time()
		r.u64() // term
		record, err := decodeRecord((&reader{rest: r.bytes()}).bytes(), offset)
		if err != nil {
			r.fail()
			break
		}
		record.AppendTime = appendTime
		page.Records = append(page.Records, record)
	}
	ext := r.end()
	if _, isCopy := ext[tlvFirstIsCopy]; isCopy && len(page.Records) > 0 {
		page.Records[0].markAsCopy()
	}
	return page, sameLog(ext, pin)
}

// Conditions are the preconditions of AppendIf.
type Conditions struct {
	// UnchangedSince maps 1 to 100 keys to the NextOffset of a read or an append, or to 0 if the key must be new.
	// It must include the key of every record.
	UnchangedSince map[string]uint64
	// AppendID lets the caller repeat a call whose outcome is unknown. Choose a random number below 2^53.
	// With 0, the client chooses one for its own retries. Reusing an ID with other keys or another number of
	// records fails with IdempotencyKeyReused.
	AppendID uint64
}

// A BatchReceipt is the result of AppendIf.
type BatchReceipt struct {
	Offset     uint64 // of the first record
	NextOffset uint64 // can be the condition of the next append
	Duplicate  bool   // an earlier call with this AppendID stored the records
}

// A KeyChangedError reports that AppendIf stored nothing, because Key has a newer record. It matches KeyChanged.
type KeyChangedError struct {
	Key    string
	Offset uint64 // of the earliest record that violates a condition
}

// Error names the key that has changed.
func (e *KeyChangedError) Error() string {
	const format = "%s: the key %.100q has a newer record at offset %d, so nothing was appended"
	return fmt.Sprintf(format, KeyChanged, e.Key, e.Offset)
}

// Unwrap returns KeyChanged.
func (e *KeyChangedError) Unwrap() error { return KeyChanged }

// AppendIf stores all records if the conditions hold. Otherwise it stores none, and returns a *KeyChangedError.
func (c *Client) AppendIf(ctx context.Context, log string, when Conditions, records ...Record) (BatchReceipt, error) {
	const conditionsMax, appendIDMax = 100, 1<<53 - 1
	if count := len(when.UnchangedSince); count == 0 || count > conditionsMax || len(records) == 0 {
		return BatchReceipt{}, permanent(InvalidArgument, "AppendIf needs a record, and 1 to 100 keys in UnchangedSince")
	}
	var body message
	for _, record := range records {
		var err error
		if body, err = record.appendTo(body); err != nil {
			return BatchReceipt{}, err
		}
	}
	pin, err := c.requireKeyedPin(ctx, log, when)
	if err != nil {
		return BatchReceipt{}, err
	}
	// The ID lets the server recognize a resent request.
	id := cmp.Or(when.AppendID, rand.Uint64N(appendIDMax)+1)
	payload := message{}.text(log).u64(id).u64(noFence).u16(uint16(len(when.UnchangedSince)))
	var keys []string
	for key, since := range when.UnchangedSince {
		keys, payload = append(keys, key), payload.bytes([]byte(key)).u64(since)
	}
	var first Receipt
	r := &request{op: opAppendIf, needs: featureKeys, parse: func(answer *reader) { first, _ = readReceipt(answer) }}
	r.payload, r.body = payload.sized(pin).batchHeader(body, len(records), sequence{}), body
	if err := c.call(ctx, r); err != nil {
		if when.AppendID == 0 {
			err = unrepeatable(err)
		}
		return BatchReceipt{}, withChangedKey(err, keys)
	}
	c.noteReturned(log, pin, kindOffset, first.Offset, len(records))
	return BatchReceipt{first.Offset, first.Offset + uint64(len(records)), first.Duplicate && when.AppendID != 0}, nil
}

// withChangedKey converts KEY_CHANGED, which proves that no attempt was stored, even one with an unknown outcome.
func withChangedKey(err error, keys []string) error {
	refusal, ok := errors.AsType[*ServerError](err)
	if !ok || !errors.Is(refusal, KeyChanged) {
		return err
	}
	conflict := &reader{rest: []byte(refusal.conflict)}
	index, offset := int(conflict.u16()), conflict.u64()
	if conflict.err != nil || index >= len(keys) {
		return refusal
	}
	return &KeyChangedError{keys[index], offset}
}

func (c *Client) keyedPin(log string) message {
	stored, _ := c.keyedPins.Load(log)
	pin, _ := stored.(message)
	return pin
}

// requireKeyedPin identifies the log with an empty read at its end, unless the client has seen it already.
func (c *Client) requireKeyedPin(ctx context.Context, log string, when Conditions) (message, error) {
	if pin := c.keyedPin(log); pin != nil {
		return pin, nil
	}
	probe := &reading{client: c, log: log}
	for _, since := range when.UnchangedSince {
		if since != 0 { // The offset comes from an earlier call, so it belongs to the remembered log.
			probe.sameLog = c.identityOf(log)
		}
	}
	if _, err := probe.fetch(ctx, fromEnd, 0); err != nil {
		return nil, certainError{err}
	}
	first, _ := c.keyedPins.LoadOrStore(log, probe.sameLog)
	return first.(message), nil
}
