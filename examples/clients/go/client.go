// Package sidelog is the client of sidelog for Go: append records, read them, and work through them as jobs.
//
//	client, err := sidelog.Connect(ctx)
//	…
//	receipt, err := client.Append(ctx, "jobs", sidelog.Record{Value: []byte("ada")})
//
// It needs only the standard library. docs/guides/go.md is its guide.
package sidelog

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A Client is a connection to the first server that answers, and to the next one when it does not any more.
// It is safe for many goroutines. Its fields must not change once it is in use.
//
// A request is repeated until its context or the Patience ends, but one to a server that was never there fails
// at once.
type Client struct {
	Addresses []string      // at least one, as HOST:PORT
	TLS       *tls.Config   // nil = plaintext
	Token     string        // for a server that asks for one; it leaves this machine only through TLS
	Patience  time.Duration // 0 = a minute

	prepare sync.Once
	dialing chan struct{} // a lock for the next two, which a context can stop waiting for
	turn    int
	cluster [16]byte // any, until a server has said which

	present   atomic.Pointer[connection]
	leader    atomic.Pointer[string]    // tried first, once
	refusedAt atomic.Pointer[time.Time] // when all addresses last refused connections
	dialError atomic.Pointer[error]     // the latest
	closings  atomic.Uint64
	pools     sync.Map // of *producerPool, by the log's name
}

var errClosed = permanent(ClientClosed, "the client was closed")

// FromEnv returns a client that connects at its first request. Like the sidelog command it goes by SIDELOG_TO
// (default 127.0.0.1:8400), SIDELOG_TOKEN, SIDELOG_TLS_DIR, SIDELOG_TLS_CA and SIDELOG_TLS.
func FromEnv() (*Client, error) {
	addresses := strings.Split(cmp.Or(os.Getenv("SIDELOG_TO"), "127.0.0.1:8400"), ",")
	client := &Client{Addresses: addresses, Token: os.Getenv("SIDELOG_TOKEN")}
	wantsTLS, err := strconv.ParseBool(cmp.Or(os.Getenv("SIDELOG_TLS"), "false"))
	if err != nil {
		return nil, permanent(InvalidArgument, "SIDELOG_TLS must be true or false, not %q", os.Getenv("SIDELOG_TLS"))
	}
	if folder, ca := os.Getenv("SIDELOG_TLS_DIR"), os.Getenv("SIDELOG_TLS_CA"); wantsTLS || folder != "" || ca != "" {
		if client.TLS, err = loadTLS(folder, ca); err != nil {
			return nil, err
		}
	}
	return client, nil
}

// Connect is FromEnv, and then waits up to ten seconds for a server that is still starting.
func Connect(ctx context.Context) (*Client, error) {
	client, err := FromEnv()
	if err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(10 * time.Second); ; {
		if _, err = client.connection(ctx); err == nil {
			return client, nil
		}
		if !IsRetriable(err) || time.Now().After(deadline) || !sleep(ctx, 100*time.Millisecond) {
			return nil, err
		}
	}
}

// Close ends the connection and the requests that are under way. The next request makes a new one.
func (c *Client) Close() {
	c.closings.Add(1)
	if present := c.present.Load(); present != nil {
		present.end(errClosed)
	}
}

// CreateLog makes a log with the server's default settings, unless there is one of that name.
func (c *Client) CreateLog(ctx context.Context, log string) error {
	const fsync, otherSettings = 1, 30
	payload := message{}.text(log).u8(fsync).raw(make([]byte, otherSettings)).sized(nil)
	err := c.call(ctx, &request{op: opCreateLog, payload: payload, parse: func(r *reader) { r.take(16); r.end() }})
	if errors.Is(err, LogExists) {
		return nil
	}
	return err
}

// GroupSettings are those of a new group. A zero means the server's default.
type GroupSettings struct {
	ByKey           bool // the records of one key are worked in order
	Lease           time.Duration
	MaxAttempts     uint16
	Delay, MaxDelay time.Duration // before the second attempt, and the most that it doubles to
	DeadLog         string
}

// CreateGroup makes a group that begins with the log's first record, unless it is there with these settings.
// With others the error is GroupExists.
func (c *Client) CreateGroup(ctx context.Context, log, group string, s GroupSettings) error {
	err := cmp.Or(
		checkDuration("Lease", s.Lease, leaseMax),
		checkDuration("Delay", s.Delay, delayMax),
		checkDuration("MaxDelay", s.MaxDelay, delayMax),
	)
	if err != nil {
		return err
	}
	var flags uint8
	if s.ByKey {
		flags = 1
	}
	payload := message{}.text(log).text(group).u8(flags).u8(fromEarliest).u64(0).
		u32(uint32(wholeMs(s.Lease))).u16(s.MaxAttempts).u32(uint32(wholeMs(s.Delay))).u32(uint32(wholeMs(s.MaxDelay))).
		text(s.DeadLog).sized(nil)
	parse := func(r *reader) { r.u8(); r.end() }
	return c.call(ctx, &request{op: opCreateGroup, payload: payload, parse: parse, needs: featureGroups})
}

// LoadTLS reads a folder as `sidelog certs issue client NAME` makes it.
func LoadTLS(folder string) (*tls.Config, error) { return loadTLS(folder, "") }

// loadTLS trusts the authorities in the file ca, else those of the folder, else those of the system.
func loadTLS(folder, ca string) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if folder != "" {
		ca = cmp.Or(ca, filepath.Join(folder, "ca.pem"))
		certificate := filepath.Join(folder, "client.pem")
		if _, err := os.Stat(certificate); !errors.Is(err, fs.ErrNotExist) {
			own, err := tls.LoadX509KeyPair(certificate, filepath.Join(folder, "client-key.pem"))
			if err != nil {
				return nil, err
			}
			config.Certificates = []tls.Certificate{own}
		}
	}
	if ca == "" {
		return config, nil
	}
	pem, err := os.ReadFile(ca)
	if err != nil {
		return nil, err
	}
	config.RootCAs = x509.NewCertPool()
	if !config.RootCAs.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("there is no certificate in %s", ca)
	}
	return config, nil
}
