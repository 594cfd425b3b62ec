package sidelog

import (
	"encoding/binary"
	"errors"
	"math"
	"time"
)

const (
	opHello              uint8 = 0x01
	opAuth               uint8 = 0x02
	opPing               uint8 = 0x03
	opGoAway             uint8 = 0x04
	opCancel             uint8 = 0x05
	opCreateLog          uint8 = 0x11
	opDeleteLog          uint8 = 0x12
	opDescribeLog        uint8 = 0x13
	opListLogs           uint8 = 0x14
	opTrim               uint8 = 0x15
	opAlterLog           uint8 = 0x16
	opSetCron            uint8 = 0x19
	opDeleteCron         uint8 = 0x1a
	opRunCron            uint8 = 0x1b
	opListCrons          uint8 = 0x1c
	opEnableCompaction   uint8 = 0x1d
	opDescribeCompaction uint8 = 0x1e
	opProduce            uint8 = 0x20
	opInitProducer       uint8 = 0x21
	opSchedule           uint8 = 0x24
	opCancelScheduled    uint8 = 0x25
	opRunScheduled       uint8 = 0x26
	opCancelScheduledKey uint8 = 0x27
	opAppendOnce         uint8 = 0x28
	opSetKeyWindow       uint8 = 0x29
	opAppendIf           uint8 = 0x2a
	opSetKeyIndex        uint8 = 0x2b
	opDescribeKeyIndex   uint8 = 0x2c
	opSetBudget          uint8 = 0x2d
	opDescribeBudget     uint8 = 0x2e
	opFetch              uint8 = 0x30
	opPutPosition        uint8 = 0x35
	opGetPosition        uint8 = 0x36
	opListScheduled      uint8 = 0x38
	opFetchKey           uint8 = 0x39
	opDescribeScheduled  uint8 = 0x3a
	opCreateGroup        uint8 = 0x40
	opDeleteGroup        uint8 = 0x41
	opDescribeGroups     uint8 = 0x42
	opClaim              uint8 = 0x43
	opSettle             uint8 = 0x44
	opExtend             uint8 = 0x45
	opRetryDead          uint8 = 0x46
	opJobStatus          uint8 = 0x47
	opComplete           uint8 = 0x48
	opDefineGroup        uint8 = 0x50
	opAlterGroup         uint8 = 0x51
	opInspectGroups      uint8 = 0x52
	opPurgeGroup         uint8 = 0x53
	opListJobs           uint8 = 0x54
	opDescribeJob        uint8 = 0x55
	opChangeJob          uint8 = 0x56
	opDiscardDead        uint8 = 0x57
	opFindJobs           uint8 = 0x5b

	featureGroups, featureJobs, featureSchedules, featureIdempotency = 2, 4, 8, 16
	featureKeys, featureCron, featureOutcomes, featureScheduleIDs    = 32, 64, 128, 256
	featureBudget, featureAppendIDCheck, featureAttempts             = 512, 1024, 2048
	featureFollowKey, featureFair, featureJobSearch                  = 4096, 8192, 16384
	featureCompaction, featureTableStart, featurePrevTerm            = 32768, 65536, 131072

	flagResponse, flagMore    = 1, 2
	tlvLogUID, tlvCritical    = 2, 0x8000
	tlvResults                = 0x10
	tlvMaxWait                = 3          // in FETCH_KEY
	tlvFair, tlvMaxHeldPerKey = 0x11, 0x12 // in DEFINE_GROUP and ALTER_GROUP
	tlvDefaultStart           = 0x13       // in CREATE_GROUP and DEFINE_GROUP
	tlvFairness, tlvLanes     = 0x11, 0x12 // in the response to INSPECT_GROUPS
	none                      = math.MaxUint64
	maxFrame                  = 64 << 20
)

var errLayout = errors.New("its bytes do not have their layout")

// A message is built field by field.
type message []byte

func (m message) u8(n uint8) message     { return append(m, n) }
func (m message) u16(n uint16) message   { return binary.BigEndian.AppendUint16(m, n) }
func (m message) u32(n uint32) message   { return binary.BigEndian.AppendUint32(m, n) }
func (m message) u64(n uint64) message   { return binary.BigEndian.AppendUint64(m, n) }
func (m message) raw(b []byte) message   { return append(m, b...) }
func (m message) sized(b []byte) message { return m.u16(uint16(len(b))).raw(b) }
func (m message) bytes(b []byte) message { return m.u32(uint32(len(b))).raw(b) }

// text cuts what has no room. No name may be that long, so the server still refuses it.
func (m message) text(s string) message {
	s = s[:min(len(s), math.MaxUint16)]
	return append(m.u16(uint16(len(s))), s...)
}

func (m message) flag(isSet bool) message {
	if isSet {
		return m.u8(1)
	}
	return m.u8(0)
}

func (m message) ms(d time.Duration) message { return m.u32(uint32(wholeMs(d))) }

func readEmpty(r *reader) { r.end() }

// critical is an optional field that a server must not ignore.
func critical(kind uint16, value []byte) message {
	return message{}.u16(tlvCritical | kind).sized(value)
}

// sameLog turns the optional fields of a log's first answer into those of later requests.
// These are refused if it is another log by then.
func sameLog(ext map[uint16][]byte, known message) message {
	if uid, ok := ext[tlvLogUID]; ok {
		return critical(tlvLogUID, uid)
	}
	return known
}

// A reader takes a message apart. Beyond the end it gives zeros and sets err, so one check at the end is enough.
type reader struct {
	rest []byte
	err  error
}

func (r *reader) fail() { r.rest, r.err = nil, errLayout }

func (r *reader) take(size uint32) (taken []byte) {
	if uint64(size) > uint64(len(r.rest)) {
		r.fail()
		return nil
	}
	taken, r.rest = r.rest[:size:size], r.rest[size:]
	return taken
}

func (r *reader) number(size uint32) (n uint64) {
	for _, b := range r.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (r *reader) u8() uint8     { return uint8(r.number(1)) }
func (r *reader) u16() uint16   { return uint16(r.number(2)) }
func (r *reader) u32() uint32   { return uint32(r.number(4)) }
func (r *reader) u64() uint64   { return r.number(8) }
func (r *reader) sized() []byte { return r.take(uint32(r.u16())) }
func (r *reader) bytes() []byte { return r.take(r.u32()) }

func (r *reader) flag() bool        { return r.u8() != 0 }
func (r *reader) ms() time.Duration { return milliseconds(r.u32()) }
func (r *reader) time() time.Time   { return optionalTime(r.u64()) }

// longMs reads a u64 of milliseconds, and caps it at the longest Duration.
func (r *reader) longMs() time.Duration {
	return time.Duration(min(r.u64(), math.MaxInt64/uint64(time.Millisecond))) * time.Millisecond
}

func (r *reader) ext() map[uint16][]byte {
	block, found := &reader{rest: r.sized()}, map[uint16][]byte{}
	for len(block.rest) > 0 {
		kind := block.u16() &^ tlvCritical
		found[kind] = block.sized()
	}
	if block.err != nil {
		r.fail()
	}
	return found
}

// end reads the optional fields with which an answer ends.
func (r *reader) end() map[uint16][]byte {
	found := r.ext()
	if len(r.rest) > 0 {
		r.fail()
	}
	return found
}

// outcome reads the end of an answer that has a list of outcomes, for a request that named one thing.
func (r *reader) outcome() uint8 {
	count, outcome, _ := r.u16(), r.u8(), r.end()
	if count != 1 {
		r.fail()
	}
	return outcome
}

func milliseconds(n uint32) time.Duration { return time.Duration(n) * time.Millisecond }

// wholeMs rounds up, so that nothing happens early and a short time does not become the default.
func wholeMs(d time.Duration) uint64 {
	return (uint64(d) + uint64(time.Millisecond) - 1) / uint64(time.Millisecond)
}

func checkDuration(name string, d, most time.Duration) error {
	if d < 0 || d > most {
		return permanent(InvalidArgument, "%s must be from 0 to %v, not %v", name, most, d)
	}
	return nil
}
