// The adapter of the Go library for the conformance suite: see docs/conformance-clients.md.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"os"
	"sync"
	"time"

	"sidelog"
)

type command struct {
	N, Count, Parallel           int
	Offset, ID                   uint64
	From                         start
	Do, Token, CA, Log           string
	Name, Position, Group, Error string
	Addresses, Values            []string
	Key, Value                   *string
	Headers                      [][2]string
	IdempotencyKey               string `json:"idempotency_key"`
	AfterMs                      *int   `json:"after_ms"`
	GraceMs                      int    `json:"grace_ms"`
	LeaseMs                      int    `json:"lease_ms"`
	MaxAttempts                  uint16 `json:"max_attempts"`
	Variables                    map[string]string

	Settings                        settings
	Prefix, State, Expression, Zone string
	Task, Checkpoint                string
	At                              *int64
	Replace, Last                   bool
	EveryMs                         *int   `json:"every_ms"`
	SkipWhile                       string `json:"skip_while"`
	UnchangedSince                  uint64 `json:"unchanged_since"`
}

type fields = map[string]any

var (
	ctx                 = context.Background()
	working, stop       = context.WithCancel(ctx)
	client              *sidelog.Client
	producers, outcomes sync.Map
	printing            sync.Mutex
	errEnough           = errors.New("enough records")
)

func say(message fields) {
	printing.Lock()
	defer printing.Unlock()
	json.NewEncoder(os.Stdout).Encode(message)
}

func text(data []byte) any {
	if data == nil {
		return nil
	}
	return string(data)
}

func connect(c command) error {
	client = &sidelog.Client{Addresses: c.Addresses, Token: c.Token}
	if c.CA == "" {
		return nil
	}
	pem, err := os.ReadFile(c.CA)
	client.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
	client.TLS.RootCAs.AppendCertsFromPEM(pem)
	return err
}

func (c command) record() sidelog.Record {
	var record sidelog.Record
	if c.Value != nil {
		record.Value = []byte(*c.Value)
	}
	if c.Key != nil {
		record.Key = []byte(*c.Key)
	}
	for _, pair := range c.Headers {
		record.Headers = append(record.Headers, sidelog.Header{Name: pair[0], Value: []byte(pair[1])})
	}
	return record
}

func appendRecord(c command, answer fields) error {
	var options []sidelog.AppendOption
	if c.AfterMs != nil {
		options = append(options, sidelog.After(*duration(c.AfterMs)))
	}
	if c.At != nil {
		options = append(options, sidelog.At(time.UnixMilli(*c.At)))
	}
	if c.Replace {
		options = append(options, sidelog.Replace())
	}
	if c.IdempotencyKey != "" {
		options = append(options, sidelog.IdempotencyKey(c.IdempotencyKey))
	}
	receipt, err := client.Append(ctx, c.Log, c.record(), options...)
	if err == nil && receipt.Due.IsZero() {
		answer["offset"], answer["duplicate"] = receipt.Offset, receipt.Duplicate
	} else if err == nil {
		answer["id"], answer["duplicate"] = receipt.ScheduledID, receipt.Duplicate
	}
	return err
}

func produce(c command) (err error) {
	producer, ok := producers.Load(c.Name)
	if !ok {
		if producer, err = client.NewProducerContext(ctx, c.Log, c.Name); err != nil {
			return err
		}
		producers.Store(c.Name, producer)
	}
	for _, value := range c.Values {
		if err := producer.(*sidelog.Producer).AppendContext(ctx, sidelog.Record{Value: []byte(value)}); err != nil {
			return err
		}
	}
	return nil
}

func recordFields(r sidelog.Record) fields {
	headers := [][2]string{}
	for _, header := range r.Headers {
		headers = append(headers, [2]string{header.Name, string(header.Value)})
	}
	return fields{
		"offset": r.Offset, "value": text(r.Value), "key": text(r.Key), "headers": headers,
		"append_time": r.AppendTime.UnixMilli(), "copy": r.IsCopy(),
	}
}

func read(c command, answer fields) error {
	records, damage, next := []fields{}, []sidelog.Code{}, uint64(c.From)
	defer func() { answer["records"], answer["damage"] = records, damage }()
	options := []sidelog.ReadOption{sidelog.OnDamage(func(err error) error {
		damage = append(damage, sidelog.CodeOf(err))
		return nil
	})}
	if c.Count > 0 {
		options = append(options, sidelog.Follow())
	}
	each := func(r sidelog.Record) error {
		records = append(records, recordFields(r))
		if next = r.Offset + 1; len(records) == c.Count {
			return errEnough
		}
		return nil
	}
	if c.Position == "" {
		return client.Read(ctx, c.Log, next, each, options...)
	}
	position, err := client.OpenPositionContext(ctx, c.Log, c.Position)
	if err != nil {
		return err
	}
	if err := position.Read(ctx, each, options...); err != nil {
		return err
	}
	return position.StoreContext(ctx, next)
}

func consume(c command) error {
	position, err := client.OpenPositionContext(ctx, c.Log, c.Position)
	if err != nil {
		return err
	}
	return position.Read(ctx, func(r sidelog.Record) error {
		if err := handle(ctx, &sidelog.Job{Record: r}); err != nil {
			return err
		}
		return position.StoreContext(ctx, r.Offset+1)
	})
}

func handle(held context.Context, job *sidelog.Job) error {
	outcome := make(chan string, 1)
	outcomes.Store(job.Offset, outcome)
	say(fields{"event": "job", "offset": job.Offset, "value": text(job.Value), "attempt": job.Attempt})
	defer context.AfterFunc(held, func() { say(fields{"event": "lost", "offset": job.Offset}) })()
	if message := <-outcome; message != "" {
		return errors.New(message)
	}
	return nil
}

func run(c command, answer fields) error {
	switch c.Do {
	case "connect":
		return connect(c)
	case "append", "schedule", "enqueue":
		return appendRecord(c, answer)
	case "produce":
		return produce(c)
	case "read":
		return read(c, answer)
	case "consume":
		return consume(c)
	case "work", "work_with_grace":
		options := sidelog.WorkOptions{Parallel: c.Parallel, ShutdownTimeout: time.Duration(c.GraceMs) * time.Millisecond}
		return client.Work(working, c.Log, c.Group, handle, options)
	case "ensure_group":
		settings := sidelog.GroupSettings{Lease: time.Duration(c.LeaseMs) * time.Millisecond, MaxAttempts: c.MaxAttempts}
		return client.EnsureGroup(ctx, c.Log, c.Group, settings)
	case "connect_from_environment":
		for name, value := range c.Variables {
			os.Setenv(name, value)
		}
		var err error
		client, err = sidelog.FromEnv()
		return err
	case "finish":
		outcome, _ := outcomes.Load(c.Offset)
		outcome.(chan string) <- c.Error
	case "stop":
		stop()
	default:
		return runCapability(c, answer)
	}
	return nil
}

func rangeOf(err error) []uint64 {
	refusal, ok := errors.AsType[*sidelog.ServerError](err)
	if !ok || refusal.RangeEnd == 0 {
		return nil
	}
	return []uint64{refusal.RangeStart, refusal.RangeEnd}
}

func main() {
	for input := json.NewDecoder(os.Stdin); ; {
		var c command
		if input.Decode(&c) != nil {
			return
		}
		go func() {
			answer := fields{"n": c.N}
			if err := run(c, answer); err != nil && !errors.Is(err, errEnough) {
				answer["error"] = fields{
					"code": sidelog.CodeOf(err), "message": err.Error(), "retriable": sidelog.IsRetriable(err),
					"outcome_unknown": errors.Is(err, sidelog.ErrOutcomeUnknown), "text": err.Error(),
					"range": rangeOf(err),
				}
			}
			say(answer)
		}()
	}
}
