// A sidelog client in one file: it appends each record once, whatever breaks, and reads them back.
//
//	printf 'hello\nworld\n' | go run sidelog.go produce default
//	go run sidelog.go consume default [FROM | --position NAME]
//
// SIDELOG_TO names the server, by default 127.0.0.1:8400; of a cluster several, as A,B,C. With SIDELOG_TLS_DIR, a folder
// as `sidelog certs` makes it, all goes through TLS. What the bytes mean is told in docs/writing-a-client.md.
package main

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

const (
	opHello        uint8 = 0x01
	opGoAway       uint8 = 0x04
	opProduce      uint8 = 0x20
	opInitProducer uint8 = 0x21
	opFetch        uint8 = 0x30
	opPutPosition  uint8 = 0x35
	opGetPosition  uint8 = 0x36

	classRetriable, classFatal     = 1, 4
	hasKey, hasHeaders, hasNoValue = 1, 2, 4 // the flags of a record
	flagResponse                   = 1
	linearizable                   = 1 // answer with all that was acknowledged before, whichever node it is
	codePositionNotFound           = 209
	codeSeqGap                     = 303
	codePositionMismatch           = 307
	tlvPrevTerm                    = 3
	tlvLogUID, tlvCritical         = 2, 0x8000

	preface, accepted = "\xfaSLGC\x01\x01\x00", "\xfaSLGC\x01\x00\x00"
	batchHead         = 72
	maxFrame          = 64 << 20
	timeout           = 5 * time.Second
	patience          = time.Minute
)

// Earliest makes Consume begin with the first record that is left.
const Earliest uint64 = math.MaxUint64

var errDamaged = errors.New("the bytes are damaged")

// A Record is what a log holds. A nil Key or Value is none, which is not the same as an empty one.
type Record struct {
	Key, Value []byte
	Time       uint64 // milliseconds since 1970, 0 = unknown
	Offset     uint64 // its number in the log, which gives it
}

// A ServerError is an answer that refuses a request.
type ServerError struct {
	Code       uint16
	Class      uint8
	RetryAfter time.Duration
	Message    string
}

func (e *ServerError) Error() string { return fmt.Sprintf("error %d: %s", e.Code, e.Message) }

func readError(code uint16, r *reader) *ServerError {
	class, _, retryAfterMs := r.u8(), r.u8(), r.u32()
	return &ServerError{code, class, time.Duration(retryAfterMs) * time.Millisecond, string(r.sized())}
}

// A Client is a connection to the first server that answers, and to the next one when it does not any more.
// It is for one goroutine at a time.
type Client struct {
	Addresses []string    // at least one
	TLS       *tls.Config // nil = plaintext

	conn     net.Conn
	turn     int
	lastID   uint32
	cluster  [16]byte // any, until a server has said which
	maxBatch int
}

// Close ends the connection. The next request makes a new one.
func (c *Client) Close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// ask asks until there is an answer, so the request must be safe to repeat.
func (c *Client) ask(op uint8, request message) (*reader, error) {
	deadline, pause := time.Now().Add(patience), 25*time.Millisecond
	for {
		answer, err := c.askOnce(op, request)
		if err == nil {
			return answer, nil
		}
		c.Close()
		c.turn = (c.turn + 1) % len(c.Addresses)
		passes := c.turn != 0 || c.cluster != [16]byte{} // a server is still to be tried, or one was there
		var wait time.Duration
		var refused *ServerError
		if errors.As(err, &refused) {
			// A gap before the only batch under way says that acknowledged records are gone: that does not pass.
			passes, wait = refused.Class&classRetriable != 0 && refused.Code != codeSeqGap, refused.RetryAfter
		}
		if !passes || time.Now().After(deadline) {
			return nil, err
		}
		if wait > 0 || c.turn == 0 { // else the next one may be well
			time.Sleep(max(wait, rand.N(pause)))
			pause = min(2*pause, 2*time.Second)
		}
	}
}

func (c *Client) askOnce(op uint8, request message) (*reader, error) {
	if c.conn == nil {
		if err := c.connect(); err != nil {
			return nil, err
		}
	}
	return c.exchange(op, request)
}

func (c *Client) connect() (err error) {
	dialer := &net.Dialer{Timeout: 10 * time.Second}
	if len(c.Addresses) > 1 {
		dialer.Timeout = time.Second
	}
	dial := dialer.Dial
	if c.TLS != nil {
		dial = (&tls.Dialer{NetDialer: dialer, Config: c.TLS}).Dial
	}
	if c.conn, err = dial("tcp", c.Addresses[c.turn]); err != nil {
		return err
	}
	if err := c.write([]byte(preface)); err != nil {
		return err
	}
	answer, err := c.read(8)
	if err != nil {
		return err
	}
	if string(answer.rest) != accepted {
		return fmt.Errorf("no sidelog, or one that refuses: %x", answer.rest)
	}
	const minor, neverIdle, features = 0, math.MaxUint32, 0
	hello := message{}.u16(minor).u32(maxFrame).u32(neverIdle).u64(features).raw(c.cluster[:]).text("go/1").sized(nil)
	if answer, err = c.exchange(opHello, hello); err != nil {
		return err
	}
	answer.take(18) // minor, max_frame, idle_ms, features
	copy(c.cluster[:], answer.take(16))
	answer.sized() // node
	c.maxBatch = int(answer.u32())
	return answer.err
}

func (c *Client) exchange(op uint8, request message) (*reader, error) {
	c.lastID++
	if err := c.write(message{}.u32(uint32(8 + len(request))).u8(op).u8(0).u16(0).u32(c.lastID).raw(request)); err != nil {
		return nil, err
	}
	for {
		head, err := c.read(12)
		if err != nil {
			return nil, err
		}
		length, op, flags, status, id := head.u32(), head.u8(), head.u8(), head.u16(), head.u32()
		if length < 8 || length > maxFrame {
			return nil, errDamaged
		}
		answer, err := c.read(length - 8)
		switch {
		case err != nil:
			return nil, err
		case op == opGoAway:
			if why := readError(answer.u16(), answer); why.Class&classFatal != 0 {
				return nil, why
			}
		case id != c.lastID || flags&flagResponse == 0: // a PING, and the next request is as good as its answer
		case status != 0:
			return nil, readError(status, answer)
		default:
			return answer, nil
		}
	}
}

// write also sets the time in which the answer must come.
func (c *Client) write(data []byte) error {
	if err := c.conn.SetDeadline(time.Now().Add(timeout + 10*time.Second)); err != nil {
		return err
	}
	_, err := c.conn.Write(data)
	return err
}

func (c *Client) read(size uint32) (*reader, error) {
	data := make([]byte, size)
	if _, err := io.ReadFull(c.conn, data); err != nil {
		return nil, fmt.Errorf("no answer from the server: %w", err)
	}
	return &reader{rest: data}, nil
}

// A Producer appends to a log. Its batches have numbers, so that one which is sent again is stored once.
type Producer struct {
	client  *Client
	log     string
	sameLog message
	id, seq uint64
	epoch   uint16
}

// NewProducer shuts out whoever has used this name for this log before.
func (c *Client) NewProducer(log, name string) (*Producer, error) {
	answer, err := c.ask(opInitProducer, message{}.text(log).text(name).sized(nil))
	if err != nil {
		return nil, err
	}
	p := &Producer{client: c, log: log, id: answer.u64(), epoch: answer.u16(), seq: answer.u64()}
	answer.u16() // window
	p.sameLog = sameLog(answer.sized())
	return p, answer.err
}

// Append stores records in order, in as few batches as the server takes. When it returns nil, all are on disk.
// After an error some of the first may be, and the producer is of no more use.
func (p *Producer) Append(records ...Record) error {
	var body message
	count := 0
	for _, record := range records {
		if len(record.Key) > math.MaxUint16 {
			return errors.New("a key has at most 65,535 bytes")
		}
		encoded := record.encode()
		if batchHead+len(body)+len(encoded) > p.client.maxBatch || count == math.MaxUint16 {
			if err := p.send(body, count); err != nil {
				return err
			}
			body, count = nil, 0
		}
		body, count = body.raw(encoded), count+1
	}
	return p.send(body, count)
}

func (p *Producer) send(body []byte, count int) error {
	if count == 0 {
		return nil
	}
	const anyOffset, noFence = math.MaxUint64, 0
	head := message{}.text(p.log).u16(0).u32(uint32(timeout.Milliseconds())).u64(anyOffset).u64(noFence).sized(p.sameLog)
	if _, err := p.client.ask(opProduce, head.raw(p.encodeBatch(body, count))); err != nil {
		return err
	}
	p.seq++
	return nil
}

// Consume calls each for the records from an offset on, or from Earliest, up to the end or the first error.
func (c *Client) Consume(log string, from uint64, each func(Record) error) error {
	return c.consume(log, from, nil, &termRange{}, each)
}

// A termRange says that the records from start to before end have this term. A log without fsync can lose its newest
// records in a crash. New records then get their offsets, but have a higher term.
type termRange struct{ start, end, term uint64 }

// ext returns the optional fields of a request at this offset, which the server refuses after such a rollback.
func (t *termRange) ext(same message, offset uint64) message {
	if offset <= t.start || offset > t.end {
		return same
	}
	return message{}.raw(same).u16(tlvPrevTerm).sized(message{}.u64(t.term))
}

func (t *termRange) add(start, end, term uint64) {
	if term != t.term || start < t.start {
		t.start = start
	}
	t.end, t.term = end, term
}

func (c *Client) consume(log string, from uint64, same message, read *termRange, each func(Record) error) error {
	const atOffset, atEarliest, minBytes, maxBytes, noWait = 0, 1, 1, 1 << 20, 0
	for {
		where := message{atOffset, linearizable}.u64(from)
		if from == Earliest {
			where = message{atEarliest, linearizable}.u64(0)
		}
		request := message{}.text(log).raw(where).text("").u32(minBytes).u32(maxBytes).u32(noWait)
		answer, err := c.ask(opFetch, request.sized(read.ext(same, from)))
		if err != nil {
			return err
		}
		from = answer.u64()
		answer.take(16) // log_start, committed_end
		if ext := answer.sized(); same == nil {
			same = sameLog(ext)
		}
		if len(answer.rest) == 0 {
			return answer.err
		}
		for len(answer.rest) > 0 {
			head := reader{rest: answer.rest}
			records, err := readBatch(answer)
			if err != nil {
				return fmt.Errorf("the batch of offset %d: %w", from, err)
			}
			head.take(16) // magic, header_crc, index
			read.add(records[0].Offset, records[0].Offset+uint64(len(records)), head.u64())
			for _, record := range records {
				if record.Offset < from {
					continue
				}
				if err := each(record); err != nil {
					return err
				}
				from = record.Offset + 1
			}
		}
	}
}

// A Position is a reader's next offset, stored in the log under a name.
type Position struct {
	Offset uint64 // Earliest until one is stored

	client    *Client
	log, name string
	sameLog   message
	read      termRange
}

// OpenPosition reads the position of this name.
func (c *Client) OpenPosition(log, name string) (*Position, error) {
	// An empty read at the end tells which log this is. An offset means nothing in another one.
	const atEnd, minBytes, maxBytes, noWait = 2, 1, 1, 0
	where := message{}.text(log).u8(atEnd).u8(linearizable).u64(0).text("")
	answer, err := c.ask(opFetch, where.u32(minBytes).u32(maxBytes).u32(noWait).sized(nil))
	if err != nil {
		return nil, err
	}
	answer.take(24) // start_offset, log_start, committed_end
	p := &Position{client: c, log: log, name: name, sameLog: sameLog(answer.sized())}
	if p.Offset, err = p.stored(); err != nil {
		return nil, err
	}
	return p, answer.err
}

// Consume calls each for the records from here up to the end or the first error. It stores nothing.
func (p *Position) Consume(each func(Record) error) error {
	return p.client.consume(p.log, p.Offset, p.sameLog, &p.read, each)
}

// Store is called after the work is done, with the last record's offset + 1.
// It fails with POSITION_MISMATCH if another reader has moved the position.
func (p *Position) Store(offset uint64) error {
	expected := p.Offset
	if expected == Earliest {
		expected = 0 // what a position that does not exist is compared as
	}
	request := message{}.text(p.log).text(p.name).u64(offset).u64(expected).sized(p.read.ext(p.sameLog, offset))
	_, err := p.client.ask(opPutPosition, request)
	if hasCode(err, codePositionMismatch) {
		// After a lost answer, the repeated request finds its own change.
		if present, readErr := p.stored(); readErr != nil || present == offset {
			err = readErr
		}
	}
	if err == nil {
		p.Offset = offset
	}
	return err
}

func (p *Position) stored() (uint64, error) {
	answer, err := p.client.ask(opGetPosition, message{}.text(p.log).text(p.name).sized(p.sameLog))
	if hasCode(err, codePositionNotFound) {
		return Earliest, nil
	}
	if err != nil {
		return 0, err
	}
	offset := answer.u64()
	return offset, answer.err
}

func hasCode(err error, code uint16) bool {
	var refused *ServerError
	return errors.As(err, &refused) && refused.Code == code
}

// sameLog turns the optional fields of a log's first answer into those of later requests.
// These are refused if it is another log by then.
func sameLog(ext []byte) message {
	for r := (&reader{rest: ext}); len(r.rest) > 0; {
		if kind, value := r.u16(), r.sized(); kind == tlvLogUID {
			return message{}.u16(tlvCritical | tlvLogUID).sized(value)
		}
	}
	return nil
}

func (r Record) encode() message {
	var flags uint8
	var key message
	if r.Key != nil {
		flags, key = hasKey, key.sized(r.Key)
	}
	if r.Value == nil {
		flags |= hasNoValue
	}
	return message{}.u32(uint32(9 + len(key) + len(r.Value))).u8(flags).u64(r.Time).raw(key).raw(r.Value)
}

func (p *Producer) encodeBatch(body []byte, count int) message {
	covered := message{}.u32(uint32(len(body))).u32(uint32(count)).u16(0).u16(p.epoch).u64(p.id).u64(p.seq).raw(body)
	head := make(message, 32).u32(crc32.ChecksumIEEE(covered)).raw(covered[:28]) // the server fills in the zeros
	return message("SLB1").u32(crc32.ChecksumIEEE(head)).raw(head).raw(body)
}

// readBatch returns the records of the next batch, without their headers; or an error where a bit of it is wrong.
func readBatch(r *reader) ([]Record, error) {
	batch := r.rest
	magic, headCRC := string(r.take(4)), r.u32()
	r.take(16) // index, term
	first, _, bodyCRC, size, count, packing := r.u64(), r.u64(), r.u32(), r.u32(), r.u32(), r.u16()
	r.take(18) // epoch, producer_id, seq
	body := &reader{rest: r.take(size)}
	if r.err != nil || magic != "SLB1" || headCRC != crc32.ChecksumIEEE(batch[8:batchHead]) ||
		bodyCRC != crc32.ChecksumIEEE(batch[44:batchHead+size]) {
		return nil, errDamaged
	}
	body, err := unpack(body, packing)
	if err != nil {
		return nil, err
	}
	var records []Record
	for len(body.rest) > 0 {
		record, err := decodeRecord(body.take(body.u32()), first+uint64(len(records)))
		if err != nil {
			return nil, err
		}
		records = append(records, record)
	}
	if count == 0 || len(records) != int(count) {
		return nil, errDamaged
	}
	return records, nil
}

func unpack(body *reader, packing uint16) (*reader, error) {
	if packing == 0 {
		return body, nil
	}
	if packing != 1 {
		return nil, errors.New("its compression is not known here")
	}
	size := int64(body.u32())
	packed, err := gzip.NewReader(bytes.NewReader(body.rest))
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(packed, min(size, maxFrame)+1))
	if err != nil || int64(len(data)) != size {
		return nil, errDamaged
	}
	return &reader{rest: data}, nil
}

func decodeRecord(data []byte, offset uint64) (Record, error) {
	r := &reader{rest: data}
	flags, record := r.u8(), Record{Time: r.u64(), Offset: offset}
	if flags&hasKey != 0 {
		record.Key = r.sized()
	}
	if flags&hasHeaders != 0 {
		for range r.u16() {
			r.sized() // name
			r.sized() // value
		}
	}
	if flags&hasNoValue == 0 {
		record.Value, r.rest = r.rest, nil
	}
	if len(r.rest) > 0 || flags > hasKey|hasHeaders|hasNoValue || record.Time >= 1<<53 {
		return Record{}, errDamaged
	}
	return record, r.err
}

// A message is built field by field.
type message []byte

func (m message) u8(n uint8) message     { return append(m, n) }
func (m message) u16(n uint16) message   { return binary.BigEndian.AppendUint16(m, n) }
func (m message) u32(n uint32) message   { return binary.BigEndian.AppendUint32(m, n) }
func (m message) u64(n uint64) message   { return binary.BigEndian.AppendUint64(m, n) }
func (m message) raw(b []byte) message   { return append(m, b...) }
func (m message) sized(b []byte) message { return m.u16(uint16(len(b))).raw(b) }
func (m message) text(s string) message  { return m.sized([]byte(s)) }

// A reader takes a message apart. Beyond the end it gives zeros and sets err, so one check after the last field is enough.
type reader struct {
	rest []byte
	err  error
}

func (r *reader) take(size uint32) (taken []byte) {
	if size > uint32(len(r.rest)) {
		r.rest, r.err = nil, errDamaged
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

// LoadTLS reads a folder as `sidelog certs issue client NAME` makes it.
func LoadTLS(folder string) (*tls.Config, error) {
	own, err := tls.LoadX509KeyPair(filepath.Join(folder, "client.pem"), filepath.Join(folder, "client-key.pem"))
	if err != nil {
		return nil, err
	}
	pem, err := os.ReadFile(filepath.Join(folder, "ca.pem"))
	if err != nil {
		return nil, err
	}
	authorities := x509.NewCertPool()
	if !authorities.AppendCertsFromPEM(pem) {
		return nil, errors.New("there is no certificate in ca.pem")
	}
	return &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: authorities, NextProtos: []string{"sidelog/1"}}, nil
}

func produceLines(client *Client, log string) error {
	producer, err := client.NewProducer(log, fmt.Sprintf("go-%016x", rand.Uint64()))
	if err != nil {
		return err
	}
	in := bufio.NewReaderSize(os.Stdin, 1<<16)
	var records []Record
	for {
		line, err := in.ReadBytes('\n')
		if len(line) > 0 {
			records = append(records, Record{Value: bytes.TrimSuffix(line, []byte("\n"))})
		}
		if err == io.EOF {
			return producer.Append(records...)
		}
		if err != nil {
			return err
		}
		if ahead, _ := in.Peek(in.Buffered()); bytes.IndexByte(ahead, '\n') < 0 { // these are the lines that have come by now
			if err := producer.Append(records...); err != nil {
				return err
			}
			records = nil
		}
	}
}

func printFromPosition(client *Client, log, name string) error {
	position, err := client.OpenPosition(log, name)
	if err != nil {
		return err
	}
	out, end := bufio.NewWriter(os.Stdout), position.Offset
	err = position.Consume(func(record Record) error {
		end = record.Offset + 1
		_, err := fmt.Fprintf(out, "%s\n", record.Value)
		return err
	})
	if err = cmp.Or(err, out.Flush()); err != nil || end == position.Offset {
		return err
	}
	return position.Store(end)
}

func run(command, log string, rest []string) (err error) {
	client := &Client{Addresses: strings.Split(cmp.Or(os.Getenv("SIDELOG_TO"), "127.0.0.1:8400"), ",")}
	defer client.Close()
	if folder := os.Getenv("SIDELOG_TLS_DIR"); folder != "" {
		if client.TLS, err = LoadTLS(folder); err != nil {
			return err
		}
	}
	if command == "produce" {
		return produceLines(client, log)
	}
	if len(rest) == 2 && rest[0] == "--position" {
		return printFromPosition(client, log, rest[1])
	}
	from := Earliest
	if len(rest) > 0 {
		if from, err = strconv.ParseUint(rest[0], 10, 53); err != nil {
			return errors.New("FROM must be an offset, such as 42")
		}
	}
	out := bufio.NewWriter(os.Stdout)
	err = client.Consume(log, from, func(record Record) error {
		_, err := fmt.Fprintf(out, "%s\n", record.Value)
		return err
	})
	return cmp.Or(err, out.Flush())
}

func main() {
	if len(os.Args) < 3 || os.Args[1] != "produce" && os.Args[1] != "consume" {
		fmt.Fprintln(os.Stderr, "usage: sidelog produce LOG | consume LOG [FROM | --position NAME]")
		os.Exit(1)
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, "sidelog:", err)
		os.Exit(1)
	}
}
