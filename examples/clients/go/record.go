package sidelog

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math"
	"slices"
	"time"
	"unicode/utf8"
)

const (
	hasKey, hasHeaders, hasNoValue = 1, 2, 4 // the flags of a record
	batchHead                      = 72
	timeMax                        = 1<<53 - 1 // readers treat a later time as corruption
)

// A Record is what a log holds. A nil Key or Value is none, which is not the same as an empty one.
type Record struct {
	Key, Value []byte
	Time       uint64 // milliseconds since 1970, as from UnixMilli; 0 = unknown
	Offset     uint64 // its number in the log, which gives it
	Headers    []Header
	// AppendTime is when the server appended the record. Reads and workers set it, and appends ignore it.
	AppendTime time.Time
}

// A Header is a named value beside a record's own. Names may repeat, and their order is kept.
type Header struct {
	Name  string // must be valid UTF-8
	Value []byte
}

func (r Record) encode() (message, error) { return r.appendTo(nil) }

// size returns the number of bytes that appendTo adds.
func (r Record) size() int {
	size := 13 + len(r.Value) // with the length, the flags and the time
	if r.Key != nil {
		size += 2 + len(r.Key)
	}
	if len(r.Headers) > 0 {
		size += 2
	}
	for _, header := range r.Headers {
		size += 4 + len(header.Name) + len(header.Value)
	}
	return size
}

// check refuses every record that a reader in any language would report as corrupt. The server does not check these.
func (r Record) check() error {
	if r.Time > timeMax {
		const rule = "a record's Time must be below 2^53, in milliseconds since 1970 or 0 if it is unknown"
		return permanent(InvalidArgument, "%s, not %d", rule, r.Time)
	}
	longest := max(len(r.Key), len(r.Headers))
	for _, header := range r.Headers {
		if !utf8.ValidString(header.Name) {
			return permanent(InvalidArgument, "a header's name must be valid UTF-8, not %.100q", header.Name)
		}
		longest = max(longest, len(header.Name), len(header.Value))
	}
	if longest > math.MaxUint16 {
		return permanent(InvalidArgument, "a key or header has at most 65,535 bytes, a record as many headers")
	}
	return nil
}

// appendTo adds the encoded record to body.
func (r Record) appendTo(body message) (message, error) {
	if err := r.check(); err != nil {
		return body, err
	}
	size, flagsAt := r.size(), len(body)+4
	body = slices.Grow(body, size).u32(uint32(size - 4)).u8(0).u64(r.Time)
	if r.Key != nil {
		body[flagsAt] |= hasKey
		body = body.sized(r.Key)
	}
	if len(r.Headers) > 0 {
		body[flagsAt] |= hasHeaders
		body = body.u16(uint16(len(r.Headers)))
	}
	for _, header := range r.Headers {
		body = body.text(header.Name).sized(header.Value)
	}
	if r.Value == nil {
		body[flagsAt] |= hasNoValue
	}
	return body.raw(r.Value), nil
}

func decodeRecord(data []byte, offset uint64) (Record, error) {
	r := &reader{rest: data}
	flags, record := r.u8(), Record{Time: r.u64(), Offset: offset}
	if flags&hasKey != 0 {
		record.Key = r.sized()
	}
	if flags&hasHeaders != 0 {
		left := r.u16()
		record.Headers = slices.Grow(record.Headers, min(int(left), len(r.rest)/4))
		for ; left > 0 && r.err == nil; left-- {
			record.Headers = append(record.Headers, Header{string(r.sized()), r.sized()})
		}
	}
	if flags&hasNoValue == 0 {
		record.Value, r.rest = r.rest, nil
	}
	if r.err != nil || len(r.rest) > 0 || flags > hasKey|hasHeaders|hasNoValue || record.Time > timeMax {
		return Record{}, permanent(CorruptBatch, "a record of it is wrong")
	}
	return record, nil
}

// A sequence tells the server a batch that is sent again from a new one. The zero value is none.
type sequence struct {
	producer, seq uint64
	epoch         uint16
}

// batchHeader adds the header of a batch. The request's body must have the records.
func (m message) batchHeader(body []byte, count int, s sequence) message {
	const headCRCAt, bodyCRCAt = 4, 40
	m = append(append(m, "SLB1"...), make([]byte, bodyCRCAt)...) // the server fills in the zeros
	m = m.u32(uint32(len(body))).u32(uint32(count)).u16(0).u16(s.epoch).u64(s.producer).u64(s.seq)
	header := m[len(m)-batchHead:]
	bodyCRC := crc32.Update(crc32.ChecksumIEEE(header[bodyCRCAt+4:]), crc32.IEEETable, body)
	binary.BigEndian.PutUint32(header[bodyCRCAt:], bodyCRC)
	binary.BigEndian.PutUint32(header[headCRCAt:], crc32.ChecksumIEEE(header[headCRCAt+4:]))
	return m
}

// A storedBatch is a batch whose checksums are valid.
type storedBatch struct {
	first      uint64
	count      uint32
	appendTime time.Time
	isCopy     bool
	packing    uint16
	packed     []byte
}

// verifyBatch returns the next batch, and the offset after it.
// That is known for a damaged batch too, unless its header is damaged: then it is 0.
func verifyBatch(r *reader) (_ storedBatch, next uint64, err error) {
	batch := r.rest
	magic, headCRC := string(r.take(4)), r.u32()
	r.take(16) // index, term
	first, appendTime, bodyCRC, size, count, packing := r.u64(), r.time(), r.u32(), r.u32(), r.u32(), r.u16()
	origin := sequence{epoch: r.u16(), producer: r.u64(), seq: r.u64()}
	packed := r.take(size)
	if r.err != nil || magic != "SLB1" || headCRC != crc32.ChecksumIEEE(batch[8:batchHead]) {
		return storedBatch{}, 0, permanent(CorruptBatch, "its header is wrong")
	}
	next = first + uint64(count)
	if bodyCRC != crc32.ChecksumIEEE(batch[44:batchHead+size]) {
		return storedBatch{}, next, permanent(CorruptBatch, "its checksum is wrong")
	}
	return storedBatch{first, count, appendTime, origin.isCopy(), packing, packed}, next, nil
}

func (b storedBatch) record(data []byte, index int) (Record, error) {
	record, err := decodeRecord(data, b.first+uint64(index))
	record.AppendTime = b.appendTime
	if b.isCopy {
		record.markAsCopy()
	}
	return record, err
}

// readBatch returns the records of the next batch, and the offset after it as verifyBatch does.
func readBatch(r *reader) (records []Record, next uint64, err error) {
	batch, next, err := verifyBatch(r)
	if err != nil {
		return nil, next, err
	}
	body, err := unpack(&reader{rest: batch.packed}, batch.packing)
	if err != nil {
		return nil, next, err
	}
	for len(body.rest) > 0 {
		record, err := batch.record(body.bytes(), len(records))
		if err != nil {
			return nil, next, err
		}
		records = append(records, record)
	}
	if count := batch.count; count == 0 || len(records) != int(count) {
		return nil, next, permanent(CorruptBatch, "it has another number of records than it says")
	}
	return records, next, nil
}

// readReadableRecords is readBatch without the records that the server cannot read either. If a producer's batch
// cannot be decompressed or split into records, those are all of them. A malformed record affects only itself.
func readReadableRecords(r *reader) (records []Record, next uint64, err error) {
	const fixedSize = 9 // flags and time
	batch, next, err := verifyBatch(r)
	if err != nil {
		return nil, next, err
	}
	body, err := unpack(&reader{rest: batch.packed}, batch.packing)
	if errors.Is(err, CorruptBatch) {
		return nil, next, nil
	} else if err != nil {
		return nil, next, err
	}
	for index := range int(batch.count) {
		data := body.bytes()
		if len(data) < fixedSize || data[0] > hasKey|hasHeaders|hasNoValue {
			return nil, next, nil
		}
		if record, err := batch.record(data, index); err == nil {
			records = append(records, record)
		}
	}
	if len(body.rest) > 0 {
		return nil, next, nil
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
