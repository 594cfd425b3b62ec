// Where the Go library is, and the functions that its faults can call.
import { faultsIn } from './fault.ts';

export const GO_LIBRARY = 'examples/clients/go';

/** A further file of the copy. */
export const GO_HELPERS = `package sidelog

import (
	"encoding/binary"
	"errors"
	"os"
	"sync"
	"sync/atomic"
)

func MUT(name string) bool { return os.Getenv("SIDELOG_FAULT") == name }

func pick[T any](isFaulty bool, faulty, correct T) T {
	if isFaulty {
		return faulty
	}
	return correct
}

var remembered sync.Map

// first returns the value of the first call with this key.
func first[T any](key any, value T) T {
	kept, _ := remembered.LoadOrStore(key, value)
	return kept.(T)
}

// count returns the number of calls with this name.
func count(name string) int64 { return first(name, new(atomic.Int64)).Add(1) }

func rangeEnd(err error) uint64 {
	refusal, _ := errors.AsType[*ServerError](err)
	return refusal.RangeEnd
}

// rewind lowers the offset in the payload of a FETCH by one.
func rewind(payload message) {
	value := payload[4+binary.BigEndian.Uint16(payload):]
	binary.BigEndian.PutUint64(value, max(binary.BigEndian.Uint64(value), 1)-1)
}
`;

export const inGo = (file: string) => faultsIn(`${GO_LIBRARY}/${file}.go`);
