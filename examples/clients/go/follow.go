package sidelog

import (
	"context"
	"math"
	"time"
)

// Latest makes FollowKey begin after the records that the log already has.
const Latest uint64 = math.MaxUint64 - 1

const (
	keyWait         = 10 * time.Second
	keyPollInterval = 500 * time.Millisecond // between reads from a server that cannot wait for a key
)

// FollowKey calls each for the records of one key, in order, and then waits for new ones. It continues across
// restarts and failovers until the context ends, each returns an error, or the client is closed. The log must have
// a key index.
//
// from is an offset, 0 for the key's whole history, Earliest for the records that retention has kept, or Latest.
// On a compacted log, 0 is the same as Earliest.
//
// The error is OffsetOutOfRange if retention may have removed a record before it was read, and LogChanged or
// WrongCluster if the log is replaced.
//
// The error is never nil. Pass next as from to continue after the last record for which each returned nil.
func (c *Client) FollowKey(ctx context.Context, log, key string, from uint64, each func(Record) error) (next uint64, err error) {
	if err := checkOffset(from); err != nil && from != Earliest && from != Latest {
		return from, err
	}
	f := &keyFollower{client: c, log: log, key: key, next: from, pin: c.keyedPin(log)}
	err = f.run(ctx, each)
	return f.next, err
}

type keyFollower struct {
	client   *Client
	log, key string
	next     uint64  // Earliest or Latest only before the first record is delivered
	pin      message // the log_uid field, once it is known
}

func (f *keyFollower) run(ctx context.Context, each func(Record) error) error {
	closings := f.client.closings.Load()
	if err := f.resolveStart(ctx); err != nil {
		return err
	}
	for f.client.closings.Load() == closings {
		page, canWait, err := f.nextPage(ctx)
		if err != nil {
			return err
		}
		for _, record := range page.Records {
			if !record.IsCopy() { // Only a read from Earliest returns a copy again.
				f.next = record.Offset
			}
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := each(record); err != nil {
				return err
			}
		}
		f.next = page.NextOffset
		if !canWait && len(page.Records) == 0 && page.IsComplete && !sleep(ctx, keyPollInterval) {
			return ctx.Err()
		}
	}
	return errClosed
}

func (f *keyFollower) resolveStart(ctx context.Context) error {
	if f.next == Latest {
		probe := &reading{client: f.client, log: f.log, sameLog: f.pin}
		if _, err := probe.fetch(ctx, fromEnd, 0); err != nil {
			return err
		}
		f.next = probe.next
		f.learn(probe.sameLog)
	} else if f.pin == nil && f.next != 0 && f.next != Earliest {
		f.pin = f.client.identityOf(f.log) // The offset comes from an earlier call.
	}
	return nil
}

// nextPage also reports whether the server can wait for a key.
func (f *keyFollower) nextPage(ctx context.Context) (page KeyHistory, canWait bool, err error) {
	// A long wait needs the log's identity and an offset, or a retry could miss a replacement or a trim.
	wait := keyWait
	if f.pin == nil || f.next == Earliest {
		wait = time.Millisecond
	}
	ext := message{}.raw(f.pin).u16(tlvMaxWait).sized(message{}.ms(wait))
	for from := keyReadStart(f.next, false); ; {
		var seen message
		r := &request{op: opFetchKey, needs: featureKeys, wait: wait, patience: math.MaxInt64}
		r.payload = message{}.text(f.log).bytes([]byte(f.key)).u8(0).u64(from).u16(0).u32(0).sized(ext)
		r.parse = func(answer *reader) { page, seen = readKeyPage(answer, f.pin) }
		if err = f.client.callPinned(ctx, f.log, r); err == nil {
			f.learn(seen)
			return page, r.connection.features&featureFollowKey != 0, nil
		}
		// Only the first read from Earliest may skip trimmed records. A later gap is an error.
		start, isTrimmed := startAfter(err, from)
		if !isTrimmed || f.next != Earliest {
			return KeyHistory{}, false, err
		}
		from = start
	}
}

func (f *keyFollower) learn(pin message) {
	if f.pin == nil {
		f.pin = pin
		f.client.remember(f.log, pin)
		f.client.keyedPins.LoadOrStore(f.log, pin)
	}
}
