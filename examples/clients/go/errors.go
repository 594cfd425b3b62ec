package sidelog

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// A Code names a kind of failure, and stays the same when messages change. Test for one with errors.Is:
//
//	if errors.Is(err, sidelog.LogNotFound) { … }
//
// Every code of the protocol can be written so, also as Code("SEQ_REUSED").
type Code string

// Error returns the code's name.
func (c Code) Error() string { return string(c) }

// The server's codes that programs ask for most.
const (
	UnsupportedFeature     Code = "UNSUPPORTED_FEATURE"
	TLSRequired            Code = "TLS_REQUIRED"
	ShuttingDown           Code = "SHUTTING_DOWN"
	AuthRequired           Code = "AUTH_REQUIRED"
	AuthFailed             Code = "AUTH_FAILED"
	Forbidden              Code = "FORBIDDEN"
	LogNotFound            Code = "LOG_NOT_FOUND"
	LogExists              Code = "LOG_EXISTS"
	InvalidArgument        Code = "INVALID_ARGUMENT"
	OffsetOutOfRange       Code = "OFFSET_OUT_OF_RANGE"
	CorruptBatch           Code = "CORRUPT_BATCH"
	BatchTooLarge          Code = "BATCH_TOO_LARGE"
	UnsupportedCompression Code = "UNSUPPORTED_COMPRESSION"
	DataLoss               Code = "DATA_LOSS"
	PositionNotFound       Code = "POSITION_NOT_FOUND"
	LogChanged             Code = "LOG_CHANGED"
	GroupNotFound          Code = "GROUP_NOT_FOUND"
	GroupExists            Code = "GROUP_EXISTS"
	WrongState             Code = "WRONG_STATE"
	WrongCluster           Code = "WRONG_CLUSTER"
	Fenced                 Code = "FENCED"
	ProducerFenced         Code = "PRODUCER_FENCED"
	SeqGap                 Code = "SEQ_GAP"
	UnknownProducer        Code = "UNKNOWN_PRODUCER"
	StorageFull            Code = "STORAGE_FULL"
	PositionMismatch       Code = "POSITION_MISMATCH"
	LogStopped             Code = "LOG_STOPPED"
	IdempotencyKeyReused   Code = "IDEMPOTENCY_KEY_REUSED"
	CronNotFound           Code = "CRON_NOT_FOUND"
	KeyChanged             Code = "KEY_CHANGED"
	NoKeyIndex             Code = "NO_KEY_INDEX"
)

const tooManyInflight Code = "TOO_MANY_INFLIGHT"

// The client's own codes.
const (
	ConnectFailed     Code = "CONNECT_FAILED"
	ConnectionLost    Code = "CONNECTION_LOST"
	ClientClosed      Code = "CLIENT_CLOSED"
	TimedOut          Code = "TIMED_OUT"
	ProtocolViolation Code = "PROTOCOL_VIOLATION"
	ProducerFailed    Code = "PRODUCER_FAILED"
	LeaseLost         Code = "LEASE_LOST"
	NoResult          Code = "NO_RESULT"
)

// ErrOutcomeUnknown is part of the error of a request that may have had its effect all the same.
var ErrOutcomeUnknown = errors.New("the outcome is unknown")

// CodeOf returns the code of an error, or "" if it has none, as that of a context.
func CodeOf(err error) Code {
	code, _ := errors.AsType[Code](err)
	return code
}

// IsRetriable reports whether the same call may succeed later, and is safe to repeat. The client has tried for a while
// already. It is false after ErrOutcomeUnknown if a second call could repeat the effect, as for an append without an
// IdempotencyKey or AppendID.
func IsRetriable(err error) bool {
	var known interface{ retriable() bool }
	return errors.As(err, &known) && known.retriable()
}

const classRetriable, classOutcomeUnknown, classFatal, classRedirect = 1, 2, 4, 8

// A ServerError is an answer that refuses a request.
type ServerError struct {
	Code       uint16
	Class      uint8
	RetryAfter time.Duration
	Message    string
	// With OffsetOutOfRange the offsets that there are, with DataLoss those that are damaged.
	RangeStart, RangeEnd uint64

	leader     string
	nextOffset uint64 // the server's offset, with PositionMismatch
	conflict   string // the encoded detail of KeyChanged
}

// Error returns the code's name and the server's message.
func (e *ServerError) Error() string { return fmt.Sprintf("%v: %s", e.Unwrap(), e.Message) }

// Unwrap returns the error's Code.
func (e *ServerError) Unwrap() error {
	if name, ok := codeNames[e.Code]; ok {
		return name
	}
	return Code(fmt.Sprintf("ERROR_%d", e.Code))
}

// Is makes errors.Is find ErrOutcomeUnknown.
func (e *ServerError) Is(target error) bool {
	return target == ErrOutcomeUnknown && e.Class&classOutcomeUnknown != 0
}

// A gap before the only batch under way says that acknowledged records are gone: that does not pass.
func (e *ServerError) retriable() bool { return e.Class&classRetriable != 0 && e.Unwrap() != SeqGap }

func readError(code uint16, r *reader) *ServerError {
	const tlvLeader, tlvRange, tlvLimit, tlvNextOffset, tlvConflict = 1, 4, 6, 9, 12
	class, _, retryAfterMs, text, ext := r.u8(), r.u8(), r.u32(), r.sized(), r.ext()
	e := &ServerError{Code: code, Class: class, RetryAfter: milliseconds(retryAfterMs), Message: string(text)}
	leader, span := &reader{rest: ext[tlvLeader]}, &reader{rest: ext[tlvRange]}
	leader.sized() // node
	leader.u64()   // term
	e.leader, e.RangeStart, e.RangeEnd = string(leader.sized()), span.u64(), span.u64()
	e.nextOffset = (&reader{rest: ext[tlvNextOffset]}).u64()
	e.conflict = string(ext[tlvConflict])
	if field, ok := ext[tlvLimit]; ok {
		if limit := fmt.Sprint((&reader{rest: field}).u64()); !strings.Contains(e.Message, limit) {
			e.Message += " (limit " + limit + ")"
		}
	}
	return e
}

// A PartialError has ended a Producer's Append after the first of its records were stored.
// It is not retriable, since the same call would double them.
type PartialError struct {
	Stored int
	Err    error
}

// Error returns the cause and the number of stored records.
func (e *PartialError) Error() string {
	return fmt.Sprintf("%v; the first %d of the records are stored", e.Err, e.Stored)
}

// Unwrap returns the error that stopped the append.
func (e *PartialError) Unwrap() error   { return e.Err }
func (e *PartialError) retriable() bool { return false }

// A localError is a failure that the client has found itself.
type localError struct {
	code    Code
	mayPass bool
	error
}

func (e *localError) Error() string   { return string(e.code) + ": " + e.error.Error() }
func (e *localError) Unwrap() []error { return []error{e.code, e.error} }
func (e *localError) retriable() bool { return e.mayPass }

func permanent(code Code, format string, values ...any) error {
	return &localError{code, false, fmt.Errorf(format, values...)}
}

func temporary(code Code, format string, values ...any) error {
	return &localError{code, true, fmt.Errorf(format, values...)}
}

func violation(format string, values ...any) error {
	return permanent(ProtocolViolation, "the server broke the protocol: "+format, values...)
}

func inDoubt(err error) error {
	if errors.Is(err, ErrOutcomeUnknown) {
		return err
	}
	return fmt.Errorf("%w; %w", err, ErrOutcomeUnknown)
}

// An unrepeatableError ends a call that may have had its effect, and that a second call would have again.
type unrepeatableError struct{ error }

func (e unrepeatableError) Unwrap() error   { return e.error }
func (e unrepeatableError) retriable() bool { return false }

// unrepeatable makes an error not retriable if its outcome is unknown.
func unrepeatable(err error) error {
	if errors.Is(err, ErrOutcomeUnknown) {
		return unrepeatableError{err}
	}
	return err
}

// A certainError had no effect that the caller cares about, whatever became of the request that failed.
type certainError struct{ error }

func (e certainError) Is(target error) bool {
	return target != ErrOutcomeUnknown && errors.Is(e.error, target)
}
func (e certainError) As(target any) bool { return errors.As(e.error, target) }

var codeNames = map[uint16]Code{
	1:   "MALFORMED",
	2:   "UNSUPPORTED_VERSION",
	3:   "UNKNOWN_OP",
	4:   "OP_NOT_ALLOWED",
	5:   "FRAME_TOO_LARGE",
	6:   "DUPLICATE_ID",
	7:   "UNSUPPORTED_FEATURE",
	8:   "TLS_REQUIRED",
	9:   "TOO_MANY_INFLIGHT",
	10:  "FLOW_CONTROL",
	11:  "SHUTTING_DOWN",
	12:  "IDLE_TIMEOUT",
	13:  "CONTROL_FLOOD",
	14:  "WRONG_CLUSTER",
	100: "AUTH_REQUIRED",
	101: "AUTH_FAILED",
	102: "FORBIDDEN",
	200: "LOG_NOT_FOUND",
	201: "LOG_EXISTS",
	202: "INVALID_ARGUMENT",
	203: "OFFSET_OUT_OF_RANGE",
	204: "CORRUPT_BATCH",
	205: "BATCH_TOO_LARGE",
	206: "UNSUPPORTED_COMPRESSION",
	207: "DATA_LOSS",
	208: "CANCELED",
	209: "POSITION_NOT_FOUND",
	210: "LOG_CHANGED",
	211: "GROUP_NOT_FOUND",
	212: "GROUP_EXISTS",
	213: "WRONG_STATE",
	214: "CRON_NOT_FOUND",
	300: "OFFSET_MISMATCH",
	301: "FENCED",
	302: "PRODUCER_FENCED",
	303: "SEQ_GAP",
	304: "UNKNOWN_PRODUCER",
	305: "STORAGE_FULL",
	306: "SEQ_REUSED",
	307: "POSITION_MISMATCH",
	308: "LOG_STOPPED",
	309: "CURSOR_MISMATCH",
	310: "IDEMPOTENCY_KEY_REUSED",
	311: "KEY_CHANGED",
	312: "NO_KEY_INDEX",
	400: "NOT_LEADER",
	401: "NO_LEADER",
	402: "TIMEOUT",
	403: "LEADERSHIP_LOST",
	404: "OVERLOADED",
	405: "BEHIND",
	500: "INTERNAL",
}
