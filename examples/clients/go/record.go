package sidelog

import (
	"bytes"
	"compress/gzip"
	"hash/crc32"
	"io"
	"math"
	"time"
)

const (
	hasKey, hasHeaders, hasNoValue = 1, 2, 4 // the flags of a record
	batchHead                      = 72
)

// A Record is what a log holds. A nil Key or Value is none, which is not the same as an empty one.
type Record struct {
	Key, Value []byte
	Time       uint64 // milliseconds since 1970, 0 = unknown
	Offset     uint64 // its number in the log, which gives it
	Headers    []Header
	// AppendTime is when the server appended the record. Reads and workers set it, and appends ignore it.
	AppendTime time.Time
}

// A Header is a named value beside a record's own. Names may repeat, and their order is kept.
type Header struct {
	Name  string
	Value []byte
}

func (r Record) encode() (message, error) {
	var flags uint8
	var fields message
	longest := max(len(r.Key), len(r.Headers))
	if r.Key != nil {
		flags, fields = hasKey, fields.sized(r.Key)
	}
	if len(r.Headers) > 0 {
		flags, fields = flags|hasHeaders, fields.u16(uint16(len(r.Headers)))
	}
	for _, header := range r.Headers {
		fields = fields.text(header.Name).sized(header.Value)
		longest = max(longest, len(header.Name), len(header.Value))
	}
	if longest > math.MaxUint16 {
		return nil, permanent(InvalidArgument, "a key or header has at most 65,535 bytes, a record as many headers")
	}
	if r.Value == nil {
		flags |= hasNoValue
	}
	return message{}.u32(uint32(9 + len(fields) + len(r.Value))).u8(flags).u64(r.Time).raw(fields).raw(r.Value), nil
}

func decodeRecord(data []byte, offset uint64) (Record, error) {
	r := &reader{rest: data}
	flags, record := r.u8(), Record{Time: r.u64(), Offset: offset}
	if flags&hasKey != 0 {
		record.Key = r.sized()
	}
	if flags&hasHeaders != 0 {
		for left := r.u16(); left > 0 && r.err == nil; left-- {
			record.Headers = append(record.Headers, Header{string(r.sized()), r.sized()})
		}
	}
	if flags&hasNoValue == 0 {
		record.Value, r.rest = r.rest, nil
	}
	if r.err != nil || len(r.rest) > 0 || flags > hasKey|hasHeaders|hasNoValue || record.Time >= 1<<53 {
		return Record{}, permanent(CorruptBatch, "a record of it is wrong")
	}
	return record, nil
}

// A sequence tells the server a batch that is sent again from a new one. The zero value is none.
type sequence struct {
	producer, seq uint64
	epoch         uint16
}

func encodeBatch(body []byte, count int, s sequence) message {
	covered := message{}.u32(uint32(len(body))).u32(uint32(count)).u16(0).u16(s.epoch).u64(s.producer).u64(s.seq).raw(body)
	head := make(message, 32).u32(crc32.ChecksumIEEE(covered)).raw(covered[:28]) // the server fills in the zeros
	return message("SLB1").u32(crc32.ChecksumIEEE(head)).raw(head).raw(body)
}

// readBatch returns the records of the next batch, and the offset after it.
// That is known for a damaged batch too, unless its header is damaged: then it is 0.
func readBatch(r *reader) (records []Record, next uint64, err error) {
	batch := r.rest
	magic, headCRC := string(r.take(4)), r.u32()
	r.take(16) // index, term
	first, appendTime, bodyCRC, size, count, packing := r.u64(), r.time(), r.u32(), r.u32(), r.u32(), r.u16()
	origin := sequence{epoch: r.u16(), producer: r.u64(), seq: r.u64()}
	packed := r.take(size)
	if r.err != nil || magic != "SLB1" || headCRC != crc32.ChecksumIEEE(batch[8:batchHead]) {
		return nil, 0, permanent(CorruptBatch, "its header is wrong")
	}
	next = first + uint64(count)
	if bodyCRC != crc32.ChecksumIEEE(batch[44:batchHead+size]) {
		return nil, next, permanent(CorruptBatch, "its checksum is wrong")
	}
	body, err := unpack(&reader{rest: packed}, packing)
	if err != nil {
		return nil, next, err
	}
	for len(body.rest) > 0 {
		record, err := decodeRecord(body.bytes(), first+uint64(len(records)))
		if err != nil {
			return nil, next, err
		}
		record.AppendTime = appendTime
		if origin.isCopy() {
			record.markAsCopy()
		}
		records = append(records, record)
	}
	if count == 0 || len(records) != int(count) {
		return nil, next, permanent(CorruptBatch, "it has another number of records than it says")
	}
	return records, next, nil
}

func unpack(body *reader, packing uint16) (*reader, error) {
	if packing == 0 {
		return body, nil
	}
	if packing != 1 {
		return nil, permanent(UnsupportedCompression, "its compression is not known here")
	}
	size := int64(body.u32())
	packed, err := gzip.NewReader(bytes.NewReader(body.rest))
	if err != nil {
		return nil, permanent(CorruptBatch, "it cannot be unpacked: %w", err)
	}
	data, err := io.ReadAll(io.LimitReader(packed, min(size, maxFrame)+1))
	if err != nil || int64(len(data)) != size {
		return nil, permanent(CorruptBatch, "it does not unpack to the size that it says")
	}
	return &reader{rest: data}, nil
}
