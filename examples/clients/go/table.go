package sidelog

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// The limits of the pause before a table reader starts again.
const tablePauseMin, tablePauseMax = 25 * time.Millisecond, time.Second

// A TableEventType says what an application must do with a TableEvent.
type TableEventType string

const (
	// TableReset means that the application must clear its state, because the reader loads the whole table.
	TableReset TableEventType = "reset"
	// TableRecord means that the application must set the record's key, or delete it if the Value is nil.
	TableRecord TableEventType = "record"
	// TableCaughtUp means that the application has every record that was committed when the reader started, or
	// when it was last reset.
	TableCaughtUp TableEventType = "caught_up"
)

// A TableEvent is one step of ReadTable.
type TableEvent struct {
	Type       TableEventType
	Record     Record // set for TableRecord; it has a key, and may be a copy of the key's current value
	Checkpoint string // valid once the event is applied; store it atomically with the state
	Loading    bool   // with TableCaughtUp: the log is a mirror that was loading, so keys may be missing or outdated
}

// TableOptions may be left at its zero value, which begins with TableReset.
type TableOptions struct {
	Checkpoint  string // of the last event that the application's state includes
	WaitForLoad bool   // wait while the log is a mirror that is loading its table
}

// ReadTable calls each with the events that keep an application's state equal to the keys of a compacted log. It
// continues across restarts and failovers until the context ends, each returns an error, or the client is closed.
// Records without a key are skipped.
//
// If compaction has overtaken the reader, or the log was restored or recreated, the reader sends TableReset and
// starts again. The error is never nil. It is LogNotFound while the log does not exist, and InvalidArgument for a
// log that has been trimmed and is not compacted.
func (c *Client) ReadTable(ctx context.Context, log string, options TableOptions, each func(TableEvent) error) error {
	t := &tableReader{client: c, log: log, each: each, closings: c.closings.Load(), pause: tablePauseMin}
	if options.Checkpoint != "" {
		var err error
		if t.uid, t.next, t.term, err = parseCheckpoint(options.Checkpoint); err != nil {
			return err
		}
	}
	for {
		kept, err := t.findRange(ctx)
		if err != nil && !isReplaced(err) {
			return err
		}
		if err == nil && !(t.isLoading && options.WaitForLoad) {
			if err = t.follow(ctx, kept); err != errMustReset {
				return err
			}
			t.uid = nil
		}
		if !sleep(ctx, t.pause) {
			return ctx.Err()
		}
		t.pause = min(2*t.pause, tablePauseMax)
	}
}

// errMustReset means that the application's state may not match the log that has the name now.
var errMustReset = errors.New("the table reader must start again")

func isReplaced(err error) bool { return errors.Is(err, LogChanged) || errors.Is(err, WrongCluster) }

// A tableReader is the progress of one ReadTable call. The records after a reset begin at the table start or the
// log's start, and have no gap. Compaction commits its copies before it moves either offset, so the records up to any
// later end contain every key.
type tableReader struct {
	client    *Client
	log       string
	each      func(TableEvent) error
	closings  uint64
	pause     time.Duration
	uid       []byte // of the log that the application's state comes from, or nil
	next      uint64
	term      uint64 // of the record before next, or 0 if it is unknown
	isLoading bool   // the log is a mirror that was loading when the reader started
	isBehind  bool   // TableCaughtUp is still due
	end       uint64 // the log's end when the reader started
}

// A tablePage is the response to a FETCH.
type tablePage struct {
	uid        []byte // nil if the request has named it
	start, end uint64 // of the log
	batches    *reader
	prevTerm   uint64 // of the record before the read's start, or 0 if it is unknown
}

// findRange identifies the log with an empty read at its end, and checks that it has every key. Unless the reader
// can resume, the result begins at the table start.
func (t *tableReader) findRange(ctx context.Context) (tablePage, error) {
	kept, err := t.fetch(ctx, fetchPayload(t.log, fromEnd, 0, 0, nil), 0)
	if err != nil {
		return kept, err
	}
	uid := kept.uid
	isCompacted, isMirror, err := t.describe(ctx, uid)
	if err == nil && isMirror && !t.isLoading { // It may have finished its load after the first read.
		kept, err = t.fetch(ctx, fetchPayload(t.log, fromEnd, 0, 0, critical(tlvLogUID, uid)), 0)
		kept.uid = uid
	}
	// At the log's end, the reader would report that it has caught up before a read checks the term.
	if err == nil && t.term != 0 && t.next == kept.end && t.canResume(kept) {
		err = t.checkTerm(ctx)
	}
	switch {
	case err != nil:
		return kept, err
	case !isCompacted && kept.start > 0:
		const format = "the log %s is not compacted, and its records before offset %d were deleted, so a table could " +
			"lack keys: read a compacted log, or use Read"
		return kept, permanent(InvalidArgument, format, t.log, kept.start)
	case !isCompacted || t.canResume(kept): // A reader that has state needs the tombstones below the table start.
		return kept, nil
	}
	return t.fromTableStart(ctx, kept)
}

// checkTerm discards the reader's progress if the log no longer has the record before it with the same term.
func (t *tableReader) checkTerm(ctx context.Context) error {
	pin := withPrevTerm(critical(tlvLogUID, t.uid), t.term)
	_, err := t.fetch(ctx, fetchPayload(t.log, fromOffset, t.next, 0, pin), 0)
	if errors.Is(err, LogChanged) || errors.Is(err, OffsetOutOfRange) {
		t.uid = nil
		return nil
	}
	return err
}

// describe also sets isLoading.
func (t *tableReader) describe(ctx context.Context, uid []byte) (isCompacted, isMirror bool, err error) {
	const tlvCompacted, tlvMirrorLoading = 1, 2
	var loading []byte
	r := &request{op: opDescribeBudget, needs: featureBudget | featureCompaction}
	r.payload = message{}.text(t.log).sized(critical(tlvLogUID, uid))
	r.parse = func(answer *reader) {
		answer.take(42) // budget_bytes, drop_read, bytes, idempotency_window_ms, key_index, log_uid
		tlvs := answer.end()
		_, isCompacted = tlvs[tlvCompacted]
		loading, isMirror = tlvs[tlvMirrorLoading]
	}
	if err := t.call(ctx, r); err != nil && !errors.Is(err, UnsupportedFeature) {
		return false, false, err
	}
	t.isLoading = len(loading) > 0 && loading[0] != 0
	return isCompacted, isMirror, nil
}

func (t *tableReader) fromTableStart(ctx context.Context, kept tablePage) (tablePage, error) {
	var status CompactionStatus
	pin := critical(tlvLogUID, kept.uid)
	if err := t.call(ctx, compactionRequest(t.log, pin, &status)); err != nil || status.TableStart <= kept.start {
		return kept, err
	}
	// Only an end that is read after the table start includes the copies that it relies on.
	later, err := t.fetch(ctx, fetchPayload(t.log, fromEnd, 0, 0, pin), 0)
	return tablePage{uid: kept.uid, start: max(status.TableStart, later.start), end: later.end}, err
}

func (t *tableReader) canResume(kept tablePage) bool {
	return bytes.Equal(t.uid, kept.uid) && t.next >= kept.start && t.next <= kept.end
}

// follow never returns nil.
func (t *tableReader) follow(ctx context.Context, kept tablePage) error {
	if !t.canResume(kept) {
		t.uid, t.next, t.term = kept.uid, kept.start, 0
		if err := t.emit(ctx, TableReset, Record{}); err != nil {
			return err
		}
	}
	if t.next == kept.end && t.term == 0 {
		t.term = kept.prevTerm
	}
	t.isBehind, t.end = true, kept.end
	if err := t.emitIfCaughtUp(ctx); err != nil {
		return err
	}
	for pin := critical(tlvLogUID, t.uid); ; t.pause = tablePauseMin {
		page, err := t.fetch(ctx, fetchPayload(t.log, fromOffset, t.next, longPoll, withPrevTerm(pin, t.term)), longPoll)
		if isReplaced(err) || errors.Is(err, OffsetOutOfRange) || errors.Is(err, LogNotFound) {
			return errMustReset
		} else if err != nil {
			return err
		}
		for len(page.batches.rest) > 0 {
			if err := t.deliverBatch(ctx, page.batches); err != nil {
				return err
			}
		}
	}
}

func (t *tableReader) deliverBatch(ctx context.Context, batches *reader) error {
	batch := batches.rest
	records, next, err := readReadableRecords(batches)
	if err != nil {
		return fmt.Errorf("the batch of offset %d: %w", t.next, err)
	}
	if next <= t.next {
		return violation("a batch does not contain the offset %d", t.next)
	}
	t.term = rangeOfBatch(batch).term
	for _, record := range records {
		if record.Offset < t.next || record.Key == nil {
			continue
		}
		t.next = record.Offset + 1
		if err := t.emit(ctx, TableRecord, record); err != nil {
			return err
		}
	}
	t.next = next
	return t.emitIfCaughtUp(ctx)
}

func (t *tableReader) emitIfCaughtUp(ctx context.Context) error {
	if !t.isBehind || t.next < t.end {
		return nil
	}
	t.isBehind = false
	return t.emit(ctx, TableCaughtUp, Record{})
}

func (t *tableReader) emit(ctx context.Context, kind TableEventType, record Record) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	checkpoint := hex.EncodeToString(t.uid) + ":" + strconv.FormatUint(t.next, 10)
	if t.term != 0 {
		checkpoint += ":" + strconv.FormatUint(t.term, 10)
	}
	return t.each(TableEvent{kind, record, checkpoint, kind == TableCaughtUp && t.isLoading})
}

func (t *tableReader) fetch(ctx context.Context, payload message, wait time.Duration) (page tablePage, err error) {
	r := &request{op: opFetch, payload: payload, wait: wait}
	r.parse = func(answer *reader) {
		answer.u64() // start_offset
		page.start, page.end = answer.u64(), answer.u64()
		ext := answer.ext()
		page.uid = bytes.Clone(ext[tlvLogUID])
		page.prevTerm, _ = reportedTerm(ext)
		page.batches = &reader{rest: answer.rest}
	}
	err = t.call(ctx, r)
	return page, err
}

// call accepts a new cluster, because every request that has an offset also has the log's uid.
func (t *tableReader) call(ctx context.Context, r *request) error {
	if t.client.closings.Load() != t.closings {
		return errClosed
	}
	r.patience, r.acceptsNewCluster = math.MaxInt64, true
	return t.client.call(ctx, r)
}

func parseCheckpoint(checkpoint string) (uid []byte, next, term uint64, err error) {
	uidText, numbers, _ := strings.Cut(checkpoint, ":")
	digits, termDigits, hasTerm := strings.Cut(numbers, ":")
	if hasTerm {
		term, err = strconv.ParseUint(termDigits, 10, 53)
	}
	uid, uidErr := hex.DecodeString(uidText)
	next, offsetErr := strconv.ParseUint(digits, 10, 53)
	if err != nil || uidErr != nil || offsetErr != nil || len(uid) != 16 || uidText != strings.ToLower(uidText) {
		const format = "Checkpoint must come from an event of ReadTable, not %.100q"
		return nil, 0, 0, permanent(InvalidArgument, format, checkpoint)
	}
	return uid, next, term, nil
}
