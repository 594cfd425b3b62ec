package sidelog

import (
	"bytes"
	"context"
	"encoding/binary"
	"time"
)

// readAheadPageMin is the size of the smallest page after which a reader requests the next one early.
const readAheadPageMin = 64 << 10

// An earlyRead is the request for a reader's next page. The server reads that page while the application
// processes the current one.
type earlyRead struct {
	request  *request
	response []byte
	done     chan error
}

// readAhead requests the page after batches. It does nothing at the log's end, where an early response would miss
// the records that are appended meanwhile.
func (r *reading) readAhead(ctx context.Context, batches []byte) {
	if len(batches) < readAheadPageMin {
		return
	}
	last := rangeOfBatch(lastBatchIn(batches))
	if last.end >= r.committedEnd {
		return
	}
	early := &earlyRead{request: r.fetchRequest(fromOffset, last.end, last.term), done: make(chan error, 1)}
	early.request.patience = time.Nanosecond // The regular request retries, and reports errors.
	early.request.parse = func(answer *reader) { early.response = answer.rest }
	r.early = early
	go func() { early.done <- r.client.call(ctx, early.request) }()
}

// finishEarlyRead waits for the early read. It returns nil if there is none, or if it has failed.
func (r *reading) finishEarlyRead() *earlyRead {
	early := r.early
	r.early = nil
	if early == nil || <-early.done != nil {
		return nil
	}
	return early
}

// send uses the response of the early read if that read has succeeded and is the same request as q.
func (r *reading) send(ctx context.Context, q *request) error {
	closings := r.client.closings.Load()
	early := r.finishEarlyRead()
	if r.client.closings.Load() != closings {
		return errClosed
	}
	if early == nil || !bytes.Equal(early.request.payload, q.payload) {
		return r.client.call(ctx, q)
	}
	q.cluster = early.request.cluster
	return q.accept(early.request.connection, early.response)
}

// lastBatchIn returns the last batch that has a complete header. It verifies nothing: a wrong result only causes an
// early read that is not used.
func lastBatchIn(batches []byte) []byte {
	const sizeAt = 44
	for {
		size := batchHead + uint64(binary.BigEndian.Uint32(batches[sizeAt:]))
		if size+batchHead > uint64(len(batches)) {
			return batches
		}
		batches = batches[size:]
	}
}
