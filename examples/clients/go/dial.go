package sidelog

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"syscall"
	"time"
)

// dialStagger is the head start that an address gets before the next one is dialed in parallel.
const dialStagger = 500 * time.Millisecond

type clusterID [16]byte

// A dialRound tries each address once. It runs in the background and is shared by all waiting requests, so
// no request's deadline can abort it.
type dialRound struct {
	addresses []string
	cluster   clusterID
	cancel    context.CancelFunc
	done      chan struct{}
	result    dialResult
}

type dialResult struct {
	index      int
	connection *connection
	err        error
}

// A newClusterError means that every address belongs to a cluster other than the expected one.
type newClusterError struct {
	error
	expected clusterID
}

func (e *newClusterError) Unwrap() error { return e.error }

// connection returns a usable connection, and dials if there is none.
func (c *Client) connection(ctx context.Context) (*connection, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if len(c.Addresses) == 0 {
		return nil, permanent(InvalidArgument, "the client has no Addresses")
	}
	c.mu.Lock()
	first := c.turn
	if present := c.present.Load(); present != nil {
		if usable, _ := present.state(); usable {
			c.mu.Unlock()
			return present, nil
		}
		first++
	}
	if c.dialing == nil {
		c.dialing = c.startDialing(first)
	}
	round := c.dialing
	c.mu.Unlock()
	select {
	case <-round.done:
		return round.result.connection, round.result.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// startDialing requires c.mu.
func (c *Client) startDialing(first int) *dialRound {
	ctx, cancel := context.WithCancel(context.Background())
	round := &dialRound{cluster: c.cluster, cancel: cancel, done: make(chan struct{})}
	if leader := c.leader.Swap(nil); leader != nil {
		round.addresses = []string{*leader}
	}
	hints := len(round.addresses)
	for i := range c.Addresses {
		round.addresses = append(round.addresses, c.Addresses[(first+i)%len(c.Addresses)])
	}
	go func() {
		defer close(round.done)
		result := c.dialAny(ctx, round, hints)
		cancel()
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.dialing != round { // Close was called.
			result.discard()
			round.result.err = errClosed
			return
		}
		c.dialing, round.result = nil, result
		if result.err != nil {
			return
		}
		if result.index >= hints {
			c.turn = (first + result.index - hints) % len(c.Addresses)
		}
		c.cluster, c.firstCluster = result.connection.cluster, cmp.Or(c.firstCluster, result.connection.cluster)
		c.present.Store(result.connection)
	}()
	return round
}

func (r dialResult) discard() {
	if r.connection != nil {
		r.connection.end(errClosed)
	}
}

// dialAny returns the first connection that completes its handshake. The first `hints` addresses came from a
// server, and their errors are not reported.
func (c *Client) dialAny(ctx context.Context, round *dialRound, hints int) dialResult {
	results, failures := make(chan dialResult), make([]error, len(round.addresses))
	for started, failed := 0, 0; failed < len(failures); {
		var stagger <-chan time.Time
		if started < len(failures) {
			go func(result dialResult) {
				result.connection, result.err = c.dial(ctx, round.addresses[result.index], round.cluster)
				select {
				case results <- result:
				case <-ctx.Done():
					result.discard()
				}
			}(dialResult{index: started})
			started, stagger = started+1, time.After(dialStagger)
		}
		select {
		case result := <-results:
			if result.err == nil {
				return result
			}
			failures[result.index] = result.err
			failed++
		case <-stagger:
		case <-ctx.Done():
			return dialResult{err: errClosed}
		}
	}
	return dialResult{err: c.dialFailure(failures[hints:], round.cluster)}
}

// dialFailure combines the errors of all addresses. It prefers an error that has a code.
func (c *Client) dialFailure(failures []error, expected clusterID) error {
	var reason error
	mayPass, allRefuse, allForeign := false, true, true
	for _, err := range failures {
		if reason == nil || CodeOf(reason) == "" && CodeOf(err) != "" {
			reason = certainError{err}
		}
		mayPass = mayPass || dialMayPass(err)
		allRefuse = allRefuse && errors.Is(err, syscall.ECONNREFUSED)
		allForeign = allForeign && errors.Is(err, WrongCluster)
	}
	if now := time.Now(); allRefuse {
		c.refusedAt.Store(&now)
	}
	addresses := strings.Join(c.Addresses, ",")
	switch {
	case allForeign:
		return &newClusterError{reason, expected}
	case mayPass:
		return temporary(ConnectFailed, "no connection to %s: %w", addresses, reason)
	case CodeOf(reason) == "":
		return permanent(ConnectFailed, "no connection to %s: %w", addresses, reason)
	}
	return reason
}

// forgetCluster lets the next dial accept any cluster, unless another request has already moved to a new one.
func (c *Client) forgetCluster(old clusterID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cluster != old {
		return
	}
	c.cluster = clusterID{}
}

func dialMayPass(err error) bool {
	if CodeOf(err) != "" {
		return IsRetriable(err)
	}
	_, isBadCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	_, isBadAddress := errors.AsType[*net.AddrError](err)
	return !isBadCertificate && !isBadAddress
}

func (c *Client) dial(ctx context.Context, text string, expected clusterID) (*connection, error) {
	network, address, err := parseAddress(text)
	if err != nil {
		return nil, err
	}
	config, err := c.tlsConfig(address)
	if err != nil {
		return nil, err
	}
	dialer := net.Dialer{Timeout: 10 * time.Second}
	if len(c.Addresses) > 1 {
		dialer.Timeout = time.Second // A host that is down must not delay the next round.
	}
	plain, err := dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	remote, isTCP := plain.RemoteAddr().(*net.TCPAddr)
	socket, isPrivate := plain, config != nil || !isTCP || remote.IP.IsLoopback()
	if config != nil {
		socket = tls.Client(plain, config)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*silence)
	defer cancel()
	defer context.AfterFunc(ctx, func() { plain.Close() })()
	if err := exchangePrefaces(socket); err != nil {
		plain.Close()
		return nil, err
	}
	made := newConnection(socket, func() bool { return c.failover.tryMove(len(c.Addresses)) })
	if err := c.greet(ctx, made, expected, isPrivate); err != nil {
		made.end(err)
		return nil, err
	}
	return made, nil
}
