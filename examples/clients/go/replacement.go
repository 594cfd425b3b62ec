package sidelog

import (
	"bytes"
	"context"
	"slices"
	"sort"
	"sync"
)

// numberRangesMax bounds the memory of a numberSet.
const numberRangesMax = 1000

// A numberKind tells offsets and scheduled IDs apart, because a log counts them separately.
type numberKind int

const (
	kindOffset numberKind = iota
	kindID
)

// A replacement is the latest log that has replaced the remembered one, with the numbers that it has returned to
// this client. Calls that take one of these numbers go to the replacement.
type replacement struct {
	mu            sync.Mutex
	pin, previous message      // log_uid fields
	numbers       [2]numberSet // by numberKind
}

// noteReturned records that the log with this pin has returned count numbers, beginning with first.
func (c *Client) noteReturned(log string, pin message, kind numberKind, first uint64, count int) {
	c.remember(log, pin)
	if pin == nil || bytes.Equal(pin, c.identityOf(log)) {
		return
	}
	stored, _ := c.replacements.LoadOrStore(log, &replacement{})
	r := stored.(*replacement)
	r.mu.Lock()
	defer r.mu.Unlock()
	if bytes.Equal(pin, r.previous) {
		return // a late response
	}
	if !bytes.Equal(pin, r.pin) {
		r.pin, r.previous, r.numbers = pin, r.pin, [2]numberSet{}
	}
	r.numbers[kind].add(first, first+uint64(count))
}

// identityFor returns the log_uid field of the log that a number belongs to, or nil if no log is remembered.
func (c *Client) identityFor(log string, kind numberKind, number uint64) message {
	if stored, ok := c.replacements.Load(log); ok {
		r := stored.(*replacement)
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.numbers[kind].has(number) {
			return r.pin
		}
	}
	return c.identityOf(log)
}

// latestIdentity returns the log_uid field for a call that takes no offset or ID, or nil.
func (c *Client) latestIdentity(log string) message {
	if stored, ok := c.replacements.Load(log); ok {
		r := stored.(*replacement)
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.pin != nil {
			return r.pin
		}
	}
	return c.identityOf(log)
}

// resolveLatest is resolveIdentity for a call that takes no offset or ID.
func (c *Client) resolveLatest(ctx context.Context, log string) (message, error) {
	if pin := c.latestIdentity(log); pin != nil {
		return pin, ctx.Err()
	}
	return c.resolveIdentity(ctx, log)
}

// A numberRange has the numbers from start to before end.
type numberRange struct{ start, end uint64 }

// A numberSet is a sorted list of ranges that do not touch. At the limit, the two lowest ranges are joined, so no
// number is ever lost.
type numberSet []numberRange

func (s numberSet) has(number uint64) bool {
	at := sort.Search(len(s), func(i int) bool { return s[i].end > number })
	return at < len(s) && s[at].start <= number
}

func (s *numberSet) add(start, end uint64) {
	ranges := *s
	from := sort.Search(len(ranges), func(i int) bool { return ranges[i].end >= start })
	to := sort.Search(len(ranges), func(i int) bool { return ranges[i].start > end })
	if from < to {
		start, end = min(start, ranges[from].start), max(end, ranges[to-1].end)
	}
	ranges = slices.Replace(ranges, from, to, numberRange{start, end})
	if len(ranges) > numberRangesMax {
		ranges[1].start = ranges[0].start
		ranges = ranges[1:]
	}
	*s = ranges
}
