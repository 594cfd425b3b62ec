package sidelog

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
)

const resultEmpty, resultJSON, resultBytes, resultMissing, resultForbidden = 1, 2, 3, 4, 5

// Returning turns a function that returns a value into a Handler. If the group keeps results, the value is
// stored with the job: a []byte as it is, and anything else as JSON. A value that cannot be encoded, is too
// large, or contains a struct without exported fields does not fail the job; its result is then missing.
func Returning[T any](handler func(context.Context, *Job) (T, error)) Handler {
	return func(ctx context.Context, job *Job) error {
		slot := resultSlotOf(ctx)
		slot.setFunction(handler)
		value, err := handler(ctx, job)
		if err == nil && slot.sizeMax > 0 {
			slot.setResult(encodeResult(value, slot.sizeMax))
		}
		return err
	}
}

// A jobResult is an encoded return value. The data of a missing result is the reason.
type jobResult struct {
	kind uint8
	data []byte
}

func missingResult(format string, values ...any) *jobResult {
	reason := fmt.Sprintf("%.200s", fmt.Sprintf(format, values...))
	return &jobResult{resultMissing, []byte(strings.ToValidUTF8(reason, "?"))}
}

func encodeResult(value any, sizeMax int) (result *jobResult) {
	defer func() {
		if thrown := recover(); thrown != nil {
			result = missingResult("the result is not JSON: panic: %v", thrown)
		}
	}()
	if data, isBytes := value.([]byte); isBytes {
		result = &jobResult{resultBytes, bytes.Clone(data)}
	} else if data, err := marshalJSON(value); err == nil {
		if emptied := findEmptied(value, data); emptied != nil {
			return missingResult("the result is not JSON: it contains a %v, whose content JSON omits", emptied)
		}
		result = &jobResult{resultJSON, data}
	} else {
		return missingResult("the result is not JSON: %v", err)
	}
	if len(result.data) > sizeMax {
		return missingResult("the result is too large: it has %d bytes; the limit is %d", len(result.data), sizeMax)
	}
	return result
}

// A resultSlot carries a result from Returning to the worker. It travels in the handler's context, so it also
// passes through middleware that wraps a Handler.
type resultSlot struct {
	sizeMax int // 0 if the group keeps no results

	mu       sync.Mutex
	function any // the function that was passed to Returning, for stack traces
	result   *jobResult
}

type resultSlotKey struct{}

// resultSlotOf returns an unused slot for a context that does not come from a worker, as in a unit test.
func resultSlotOf(ctx context.Context) *resultSlot {
	if slot, ok := ctx.Value(resultSlotKey{}).(*resultSlot); ok {
		return slot
	}
	return &resultSlot{}
}

func (s *resultSlot) setFunction(function any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.function = function
}

func (s *resultSlot) setResult(result *jobResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.result = result
}

func (s *resultSlot) contents() (function any, result *jobResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.function, s.result
}

// A ResultState tells whether the result of a done job is available. It is empty if no result is kept.
type ResultState string

// The states of a result.
const (
	ResultPresent   ResultState = "present"
	ResultEmpty     ResultState = "empty"     // the handler returned no value
	ResultMissing   ResultState = "missing"   // it was not stored, or has expired
	ResultForbidden ResultState = "forbidden" // reading results needs the permission read
)

// DecodeResult stores the job's result in the value that into points to. A *[]byte receives the raw result, and
// any other type is decoded from JSON. An empty result leaves the value unchanged. The error is NoResult if the
// job is not done or its result is not available.
//
// In an interface value, a number becomes a float64, or a json.Number if a float64 would change an integer.
func (s JobStatus) DecodeResult(into any) error {
	switch {
	case s.Outcome == "":
		return permanent(NoResult, "the job has no result yet: its state is %s", s.State)
	case s.Outcome != OutcomeDone && s.LastError != "":
		return permanent(NoResult, "the job has no result: its outcome is %s; its last error was %s", s.Outcome, s.LastError)
	case s.Outcome != OutcomeDone:
		return permanent(NoResult, "the job has no result: its outcome is %s", s.Outcome)
	case s.ResultState == "":
		return permanent(NoResult, "the job's group keeps no results: set GroupSettings.Results")
	case s.ResultState == ResultForbidden:
		return permanent(NoResult, "reading results needs the permission read or consume")
	case s.ResultState == ResultMissing:
		return permanent(NoResult, "the job's result is missing: %s", s.ResultError)
	case s.ResultState == ResultEmpty:
		return nil
	}
	if raw, ok := into.(*[]byte); ok {
		*raw = s.Result
		return nil
	}
	return unmarshalJSON(s.Result, into)
}

func (s *JobStatus) readResult(r *reader) {
	switch kind, data := r.u8(), r.bytes(); kind {
	case 0:
	case resultEmpty:
		s.ResultState = ResultEmpty
	case resultJSON, resultBytes:
		s.ResultState, s.Result = ResultPresent, data
	case resultForbidden:
		s.ResultState = ResultForbidden
	default:
		s.ResultState, s.ResultError = ResultMissing, string(data)
	}
}
