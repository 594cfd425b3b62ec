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
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A Client keeps one connection to a server and fails over to the other addresses when it is lost.
// It is safe for concurrent use. Its fields must not change after the first request.
//
// A request is retried until its context ends or Patience runs out. If the client has never been
// connected, a request fails after one attempt to connect.
type Client struct {
	Addresses []string      // HOST:PORT, HOST, PORT, unix:PATH or a URL; at least one
	TLS       *tls.Config   // nil means plaintext, unless TLSFiles is set or an address is an https URL
	TLSFiles  *TLSFiles     // read for each new connection; ignored if the caller has set TLS
	Token     string        // sent to another machine only over TLS
	Patience  time.Duration // how long a request is retried; 0 means one minute

	// OnLogReplaced is called once when Append finds a new log under a name that it has used before, as after
	// a sidecar has restarted with an empty data directory. Offsets and IDs of the old log are then invalid;
	// see Forget. The default logs a warning with slog.
	OnLogReplaced func(log string)

	envTLS *tls.Config // the value that FromEnv stored in TLS

	mu           sync.Mutex
	dialing      *dialRound // nil unless a dial is in progress
	turn         int        // index of the address that was connected last
	cluster      clusterID  // zero accepts any cluster
	firstCluster clusterID
	waits        *waitLimiter // nil before the first WaitForJob

	failover     failover
	present      atomic.Pointer[connection]
	leader       atomic.Pointer[string]    // tried first, once
	refusedAt    atomic.Pointer[time.Time] // when all addresses last refused connections
	closings     atomic.Uint64
	pools        sync.Map // log name to *producerPool
	lastBatches  sync.Map // log name to its lastBatch
	readClusters sync.Map // log name to the clusterID of its latest read
	keyedPins    sync.Map // log name to the log_uid field of FetchKey and AppendIf
	identities   sync.Map // log name to the log_uid field of calls that take an offset or ID
	replacements sync.Map // log name to *replacement
	lookups      sync.Map // log name to *identityLookup
	warnings     sync.Map // the set of warnings that were logged
}

var errClosed = permanent(ClientClosed, "the client was closed")

// FromEnv returns a client that connects at its first request. It reads the same variables as the sidelog
// command: SIDELOG_TO (default 127.0.0.1:8400), SIDELOG_TOKEN, SIDELOG_TLS, SIDELOG_TLS_DIR, SIDELOG_TLS_CA,
// SIDELOG_TLS_CERT, SIDELOG_TLS_KEY and SIDELOG_TLS_SERVERNAME.
func FromEnv() (*Client, error) {
	// A client that ignored this variable would send its records to the default address.
	if os.Getenv("SIDELOG_FROM") != "" {
		return nil, permanent(InvalidArgument, "SIDELOG_FROM is no longer supported; rename it to SIDELOG_TO")
	}
	addresses := cmp.Or(os.Getenv("SIDELOG_TO"), "127.0.0.1:8400")
	client := &Client{Addresses: strings.Split(addresses, ","), Token: os.Getenv("SIDELOG_TOKEN")}
	wantsTLS, err := strconv.ParseBool(cmp.Or(os.Getenv("SIDELOG_TLS"), "false"))
	if err != nil {
		return nil, permanent(InvalidArgument, "SIDELOG_TLS must be true or false, not %q", os.Getenv("SIDELOG_TLS"))
	}
	files := &TLSFiles{
		Dir:        os.Getenv("SIDELOG_TLS_DIR"),
		CA:         os.Getenv("SIDELOG_TLS_CA"),
		ServerName: os.Getenv("SIDELOG_TLS_SERVERNAME"),
	}
	if cert, key := os.Getenv("SIDELOG_TLS_CERT"), os.Getenv("SIDELOG_TLS_KEY"); cert != "" && key != "" {
		files.Cert, files.Key = cert, key
	} else if cert != "" {
		client.warnIgnored("SIDELOG_TLS_CERT", "SIDELOG_TLS_KEY is not set")
	} else if key != "" {
		client.warnIgnored("SIDELOG_TLS_KEY", "SIDELOG_TLS_CERT is not set")
	}
	if wantsTLS || files.Dir != "" || files.CA != "" || client.hasHTTPSAddress() {
		if client.TLS, err = files.load(nil); err != nil {
			return nil, err
		}
		client.TLSFiles, client.envTLS = files, client.TLS
	} else if files.Cert != "" {
		client.warnIgnored("SIDELOG_TLS_CERT", "TLS is off: set SIDELOG_TLS=true")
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
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closings.Add(1)
	if c.waits != nil {
		close(c.waits.closed)
		c.waits = nil
	}
	if c.dialing != nil {
		c.dialing.cancel()
		c.dialing = nil
	}
	if present := c.present.Load(); present != nil {
		present.end(errClosed)
	}
}

// warnIgnored logs each distinct warning once.
func (c *Client) warnIgnored(name, reason string) {
	text := "sidelog: " + name + " is ignored because " + reason
	if _, wasLogged := c.warnings.LoadOrStore(text, true); !wasLogged {
		slog.Warn(text)
	}
}
