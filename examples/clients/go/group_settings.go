package sidelog

import (
	"cmp"
	"time"
)

// GroupSettings configures a group. A zero field means the default in a new group, and no change in an
// existing one. Use AlterGroup to set a value to zero.
type GroupSettings struct {
	ByKey           bool          // the jobs of one key run in order
	Lease           time.Duration // how long a claim lasts unless it is extended; the default is 30 s
	MaxAttempts     uint16        // the default is 10
	Delay, MaxDelay time.Duration // the first and the longest retry delay; the defaults are 1 s and 5 min
	DeadLog         string        // the default is LOG.GROUP.dead
	Results         time.Duration // how long the results of jobs are kept; see Returning

	Timeout       time.Duration // an attempt fails after this time; the default is no limit
	MaxHeld       uint32        // running jobs over all workers; the default is no limit
	MaxHeldPerKey uint32        // running jobs with the same key; the default is no limit
	Fair          bool          // keys share the workers: the key with the fewest running jobs goes next
	RateLimit     uint32        // attempts that may start within RatePer; the default is no limit
	RatePer       time.Duration // the default is 1 s
	Paused        bool          // the group delivers no jobs
	NoIsolation   bool          // a job that may have crashed a worker does not run alone
	SharesDeadLog bool          // DeadLog may also hold the dead letters of other logs
	From          GroupStart    // where a new group starts; see GroupStart for the default
}

// A GroupStart is the result of FromEarliest, FromLatest, FromOffset or FromTime. The zero value starts a group at the
// oldest unfinished job of a deleted group of the same name, or otherwise at the earliest kept record.
type GroupStart struct {
	isSet  bool
	origin uint8
	value  uint64
}

// FromEarliest starts a group at the earliest kept record, even if a deleted group of its name had passed it.
func FromEarliest() GroupStart { return GroupStart{true, fromEarliest, 0} }

// FromLatest starts a group after the records that the log already has.
func FromLatest() GroupStart { return GroupStart{true, fromEnd, 0} }

// FromOffset starts a group at an offset.
func FromOffset(offset uint64) GroupStart { return GroupStart{true, fromOffset, offset} }

// FromTime starts a group at the first record that was appended at or after a time.
func FromTime(t time.Time) GroupStart {
	return GroupStart{true, fromTime, uint64(max(0, t.UnixMilli()))}
}

func (s GroupStart) encode() message {
	if !s.isSet {
		s.origin = fromEarliest
	}
	return message{}.u8(s.origin).u64(s.value)
}

// tlvs tells the server that the caller named no start. Release 0.10 ignores that, and starts at the earliest record.
func (s GroupStart) tlvs() message {
	if s.isSet {
		return nil
	}
	return message{}.u16(tlvDefaultStart).sized(nil)
}

// GroupChanges has the fields of GroupSettings that can change. A nil field is unchanged, and a pointer to zero
// removes a limit or a delay.
type GroupChanges struct {
	Lease           *time.Duration
	MaxAttempts     *uint16
	Delay, MaxDelay *time.Duration
	DeadLog         *string
	Results         *time.Duration
	Timeout         *time.Duration
	MaxHeld         *uint32
	MaxHeldPerKey   *uint32
	Fair            *bool
	RateLimit       *uint32
	RatePer         *time.Duration
	Paused          *bool
	NoIsolation     *bool
	SharesDeadLog   *bool
	Labels          map[string]*string // nil removes a label, and omitted labels are kept
}

func (s GroupSettings) changes() GroupChanges {
	return GroupChanges{
		Lease:         unlessZero(s.Lease),
		MaxAttempts:   unlessZero(s.MaxAttempts),
		Delay:         unlessZero(s.Delay),
		MaxDelay:      unlessZero(s.MaxDelay),
		DeadLog:       unlessZero(s.DeadLog),
		Results:       unlessZero(s.Results),
		Timeout:       unlessZero(s.Timeout),
		MaxHeld:       unlessZero(s.MaxHeld),
		MaxHeldPerKey: unlessZero(s.MaxHeldPerKey),
		Fair:          unlessZero(s.Fair),
		RateLimit:     unlessZero(s.RateLimit),
		RatePer:       unlessZero(s.RatePer),
		Paused:        unlessZero(s.Paused),
		NoIsolation:   unlessZero(s.NoIsolation),
		SharesDeadLog: unlessZero(s.SharesDeadLog),
	}
}

// isBasic reports whether CREATE_GROUP and DESCRIBE_GROUPS, which need fewer features, cover the settings.
func (s GroupSettings) isBasic() bool {
	s.From = GroupStart{}
	return s == s.basicOr(GroupSettings{})
}

// basicOr returns the basic settings, with the values of d in place of zeros.
func (s GroupSettings) basicOr(d GroupSettings) GroupSettings {
	return GroupSettings{
		ByKey:       s.ByKey || d.ByKey,
		Lease:       cmp.Or(s.Lease, d.Lease),
		MaxAttempts: cmp.Or(s.MaxAttempts, d.MaxAttempts),
		Delay:       cmp.Or(s.Delay, d.Delay),
		MaxDelay:    cmp.Or(s.MaxDelay, d.MaxDelay),
		DeadLog:     cmp.Or(s.DeadLog, d.DeadLog),
	}
}

func (g GroupChanges) validate() error {
	if len(g.Labels) > 200 {
		return permanent(InvalidArgument, "Labels must have at most 200 changes, not %d", len(g.Labels))
	}
	return cmp.Or(
		checkDuration("Lease", valueOr(g.Lease, 0), leaseMax),
		checkDuration("Delay", valueOr(g.Delay, 0), delayMax),
		checkDuration("MaxDelay", valueOr(g.MaxDelay, 0), delayMax),
		checkDuration("Results", valueOr(g.Results, 0), 30*24*time.Hour),
		checkDuration("Timeout", valueOr(g.Timeout, 0), delayMax),
		checkDuration("RatePer", valueOr(g.RatePer, 0), 24*time.Hour),
	)
}

// appendTo completes a DEFINE_GROUP or ALTER_GROUP request, and returns the features that it needs. The
// request's TLVs begin with ext.
func (g GroupChanges) appendTo(m, ext message) (payload message, needs uint64) {
	m = appendOptional(m, g.Lease, message.ms)
	m = appendOptional(m, g.MaxAttempts, message.u16)
	m = appendOptional(m, g.Delay, message.ms)
	m = appendOptional(m, g.MaxDelay, message.ms)
	m = appendOptional(m, g.DeadLog, message.text)
	m = appendOptional(m, g.Paused, message.flag)
	m = appendOptional(m, g.MaxHeld, message.u32)
	m = appendOptional(m, g.RateLimit, message.u32)
	m = appendOptional(m, g.RatePer, message.ms)
	m = appendOptional(m, g.Timeout, message.ms)
	m = appendOptional(m, g.NoIsolation, func(m message, isOff bool) message { return m.flag(!isOff) })
	m = appendOptional(m, g.SharesDeadLog, message.flag)
	m = appendOptional(m, unlessZero(uint16(len(g.Labels))), message.u16)
	for key, value := range g.Labels {
		m = appendOptional(m.text(key), value, message.text)
	}
	needs = featureJobs
	if g.Results != nil {
		ext, needs = ext.raw(critical(tlvResults, message{}.ms(*g.Results))), needs|featureOutcomes
	}
	if g.Fair != nil {
		ext, needs = ext.raw(critical(tlvFair, message{}.flag(*g.Fair))), needs|featureFair
	}
	if g.MaxHeldPerKey != nil {
		ext, needs = ext.raw(critical(tlvMaxHeldPerKey, message{}.u32(*g.MaxHeldPerKey))), needs|featureFair
	}
	return m.sized(ext), needs
}

func readBasicSettings(r *reader) (s GroupSettings) {
	s.ByKey, s.Lease, s.MaxAttempts = r.u8()&1 != 0, r.ms(), r.u16()
	s.Delay, s.MaxDelay, s.DeadLog = r.ms(), r.ms(), string(r.sized())
	return s
}
