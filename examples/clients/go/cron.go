package sidelog

import (
	"context"
	"errors"
	"time"
)

// CronSettings is the schedule of a cron. Set either Expression or Every.
type CronSettings struct {
	Expression string        // five fields, such as "0 3 * * *"
	Every      time.Duration // an interval of at least a second
	Zone       string        // the IANA time zone of Expression; "" means UTC
	SkipWhile  string        // a run is skipped while this group has not finished the previous one
}

// A Cron is a record that the server appends to a log on a recurring schedule.
type Cron struct {
	Name string
	CronSettings
	NextDue    time.Time
	LastDue    time.Time     // zero before the first run
	LastOffset uint64        // of the last record that the cron appended; NoOffset before the first run
	Runs       uint64        // due times for which a record was appended
	Missed     uint64        // due times that a later run stood in for, for example after downtime
	Skipped    uint64        // due times that were skipped because of SkipWhile
	Late       time.Duration // how long the next run is overdue
	Blocked    string        // why the due run cannot be appended
	Record     *Record       // nil unless ListCronsOptions.Records is set
}

// ListCronsOptions may be left at its zero value.
type ListCronsOptions struct {
	Records bool // include each cron's record, which needs the permission read
}

// SetCron creates or replaces a cron. If the schedule is unchanged, so is the next run, so every process can
// call it at startup.
func (c *Client) SetCron(ctx context.Context, log, name string, s CronSettings, record Record) (cron Cron, err error) {
	const everyMax = 366 * 24 * time.Hour
	if (s.Expression == "") == (s.Every == 0) {
		return cron, permanent(InvalidArgument, "a cron needs either an Expression or Every")
	}
	if err := checkDuration("Every", s.Every, everyMax); err != nil {
		return cron, err
	}
	body, err := record.encode()
	if err != nil {
		return cron, err
	}
	r := &request{op: opSetCron, needs: featureCron, acceptsNewCluster: true}
	r.payload = message{}.text(log).text(name).text(s.Expression).u64(wholeMs(s.Every)).
		text(s.Zone).text(s.SkipWhile).bytes(body).sized(nil)
	r.parse = func(answer *reader) { _, cron, _, _ = answer.u8(), readCron(answer), answer.take(16), answer.end() }
	err = c.call(ctx, r)
	return cron, err
}

// ListCrons returns the crons of a log, sorted by name.
func (c *Client) ListCrons(ctx context.Context, log string, options ListCronsOptions) (crons []Cron, err error) {
	const flagHasMore = 1
	for after, hasMore := "", true; hasMore; {
		r := &request{op: opListCrons, needs: featureCron}
		r.payload = message{}.text(log).flag(options.Records).text("").text(after).sized(nil)
		r.parse = func(answer *reader) {
			flags, count := answer.u8(), answer.u16()
			for range count {
				crons = append(crons, readCron(answer))
				after = crons[len(crons)-1].Name
			}
			hasMore, _, _ = flags&flagHasMore != 0 && count > 0, answer.take(16), answer.end()
		}
		if err := c.call(ctx, r); err != nil {
			return nil, err
		}
	}
	return crons, nil
}

// RunCron appends a cron's record now, and returns its offset. The error is CronNotFound if there is no such cron.
func (c *Client) RunCron(ctx context.Context, log, name string) (offset uint64, err error) {
	r := namedCronRequest(opRunCron, log, name)
	r.parse = func(answer *reader) { offset, _ = answer.u64(), answer.end() }
	pin := c.latestIdentity(log) // The response does not name its log, which is this one or a later one.
	if err = c.call(ctx, r); err == nil {
		c.noteReturned(log, pin, kindOffset, offset, 1)
	}
	return offset, err
}

// DeleteCron returns false if the log has no cron of this name.
func (c *Client) DeleteCron(ctx context.Context, log, name string) (bool, error) {
	err := c.call(ctx, namedCronRequest(opDeleteCron, log, name))
	if errors.Is(err, CronNotFound) {
		return false, nil
	}
	return err == nil, err
}

func namedCronRequest(op uint8, log, name string) *request {
	payload := message{}.text(log).text(name).sized(nil)
	return &request{op: op, payload: payload, parse: readEmpty, needs: featureCron, isUnsafeToRepeat: true}
}

func readCron(r *reader) (cron Cron) {
	cron.Name, cron.Expression, cron.Every = string(r.sized()), string(r.sized()), time.Duration(r.u64())*time.Millisecond
	cron.Zone, cron.SkipWhile, cron.NextDue = string(r.sized()), string(r.sized()), time.UnixMilli(int64(r.u64()))
	cron.LastOffset = NoOffset
	if due, offset := r.u64(), r.u64(); due != none {
		cron.LastDue, cron.LastOffset = time.UnixMilli(int64(due)), offset
	}
	cron.Runs, cron.Missed, cron.Skipped = r.u64(), r.u64(), r.u64()
	cron.Late, cron.Blocked = time.Duration(r.u64())*time.Millisecond, string(r.sized())
	if data := r.bytes(); len(data) > 0 {
		record, err := decodeRecord((&reader{rest: data}).bytes(), NoOffset)
		if err != nil {
			r.fail()
		}
		cron.Record = &record
	}
	return cron
}
