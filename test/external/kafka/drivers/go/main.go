// The drivers for franz-go and sarama. The argument selects one, and README.md describes the operations.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"os"
	"sync"
)

type record struct {
	Topic   string       `json:"topic"`
	Offset  int64        `json:"offset"`
	Key     *string      `json:"key"`
	Value   *string      `json:"value"`
	Headers [][2]*string `json:"headers"`
	Time    int64        `json:"time"`
}

type request struct {
	ID, Count, SessionMs, BatchSize           int
	Offset, Time                              int64
	Partitions                                int32
	Op, Address, ClientID, CA, User, Password string
	Topic, Group, Codec, TransactionalID      string
	Name, StopOn, CommitOn, Key, Value        string
	Idempotent, Cooperative                   bool
	Topics                                    []string
	Records                                   []record
	Configs                                   map[string]*string
}

type object = map[string]any

// A sender produces one record, and returns its partition.
type sender func(key, value string) (int32, error)

type driver interface {
	run(r *request) (any, error)
	openProducer(r *request) (sender, error)
	follow(r *request) error
	// code returns Kafka's error code, or nil.
	code(err error) any
}

type latch struct {
	context.Context
	set context.CancelFunc
}

var (
	signals    sync.Map
	senders    sync.Map
	outputLock sync.Mutex
)

func signal(name string) latch {
	ctx, cancel := context.WithCancel(context.Background())
	found, _ := signals.LoadOrStore(name, latch{ctx, cancel})
	return found.(latch)
}

func (r *request) send(field string, value any) {
	outputLock.Lock()
	defer outputLock.Unlock()
	json.NewEncoder(os.Stdout).Encode(object{"id": r.ID, field: value})
}

// process reports a group member's record, and then the outcome of its commit.
func (r *request) process(one record, commit func() error) {
	r.send("event", object{"record": one})
	if r.CommitOn != "" {
		<-signal(r.CommitOn).Done()
	}
	r.send("event", object{"committed": commit() == nil})
}

func (r *request) tlsConfig() *tls.Config {
	pem, _ := os.ReadFile(r.CA)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	return &tls.Config{RootCAs: roots}
}

func encode(text *string) []byte {
	if text == nil {
		return nil
	}
	return []byte(*text)
}

func decode(data []byte) *string {
	if data == nil {
		return nil
	}
	return new(string(data))
}

func dispatch(client driver, r *request) (any, error) {
	switch r.Op {
	case "openProducer":
		send, err := client.openProducer(r)
		senders.Store(r.Topic, send)
		return nil, err
	case "send":
		send, _ := senders.Load(r.Topic)
		return send.(sender)(r.Key, r.Value)
	case "follow":
		return nil, client.follow(r)
	default:
		return client.run(r)
	}
}

func main() {
	client := map[string]driver{"franz-go": franzDriver{}, "sarama": saramaDriver{}}[os.Args[1]]
	input := json.NewDecoder(os.Stdin)
	for {
		r := new(request)
		if input.Decode(r) != nil {
			return
		}
		go func() {
			if r.Op == "signal" {
				signal(r.Name).set()
				r.send("result", nil)
			} else if result, err := dispatch(client, r); err != nil {
				r.send("error", object{"code": client.code(err), "message": err.Error()})
			} else {
				r.send("result", result)
			}
		}()
	}
}
