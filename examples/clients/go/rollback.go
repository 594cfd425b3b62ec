package sidelog

import "encoding/binary"

// A log without fsync can lose its newest records in a crash, and give their offsets to new records, which have a
// higher term. A request therefore names the term of the record before its offset, and the server refuses it with
// LogChanged if that record has another term now. The term 0 means that it is unknown.
const tlvPrevTerm = 3

// A termRange says that the records from start to before end have this term.
type termRange struct{ start, end, term uint64 }

// A lastBatch is the batch of a log that Client.Read has read last, and the log_uid field of that log.
type lastBatch struct {
	termRange
	pin message
}

func (r termRange) termBefore(offset uint64) uint64 {
	if r.start < offset && offset <= r.end {
		return r.term
	}
	return 0
}

// followedBy drops older terms, because the restart that ended them has made their records durable.
func (r termRange) followedBy(later termRange) termRange {
	if later.term != r.term || later.start > r.end || later.end < r.start {
		return later
	}
	return termRange{min(r.start, later.start), max(r.end, later.end), r.term}
}

// rangeOfBatch requires a complete header. The result is reliable only if that header has been verified.
func rangeOfBatch(batch []byte) termRange {
	start, count := binary.BigEndian.Uint64(batch[24:]), binary.BigEndian.Uint32(batch[48:])
	return termRange{start, start + uint64(count), binary.BigEndian.Uint64(batch[16:])}
}

// reportedTerm returns the term of the record before a read's start. Only a log that can roll back reports it.
func reportedTerm(ext map[uint16][]byte) (term uint64, canRollBack bool) {
	value, canRollBack := ext[tlvPrevTerm]
	return (&reader{rest: value}).u64(), canRollBack
}

func withPrevTerm(fields message, term uint64) message {
	if term == 0 {
		return fields
	}
	return message{}.raw(fields).u16(tlvPrevTerm).sized(message{}.u64(term))
}
