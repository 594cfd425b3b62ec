package sidelog

import "time"

// Ptr returns a pointer to a value, for the fields of LogChanges and GroupChanges. It equals new(value).
//
//go:fix inline
func Ptr[T any](value T) *T { return new(value) }

func unlessZero[T comparable](value T) *T {
	var zero T
	if value == zero {
		return nil
	}
	return &value
}

func valueOr[T any](value *T, fallback T) T {
	if value == nil {
		return fallback
	}
	return *value
}

// appendOptional writes a presence flag, followed by the value if it is present.
func appendOptional[T any](m message, value *T, write func(message, T) message) message {
	if value == nil {
		return m.u8(0)
	}
	return write(m.u8(1), *value)
}

// optionalTime converts Unix milliseconds, where 0 means unknown.
func optionalTime(ms uint64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(ms))
}
