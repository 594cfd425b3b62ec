package sidelog

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"syscall"
	"time"
)

// connection returns the one that takes requests, and makes it if there is none.
func (c *Client) connection(ctx context.Context) (*connection, error) {
	c.prepare.Do(func() { c.dialing = make(chan struct{}, 1) })
	earlierError := c.dialError.Load()
	select {
	case c.dialing <- struct{}{}:
		defer func() { <-c.dialing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	first := c.turn
	if present := c.present.Load(); present != nil {
		if usable, _ := present.state(); usable {
			return present, nil
		}
		first++
	}
	// Goroutines that have waited for one attempt share its failure, or the last would wait for them all.
	if latest := c.dialError.Load(); latest != earlierError {
		return nil, *latest
	}
	made, err := c.dialAny(ctx, first)
	if err == nil {
		c.present.Store(made)
	} else if ctx.Err() == nil {
		c.dialError.Store(&err)
	}
	return made, err
}

func (c *Client) dialAny(ctx context.Context, first int) (*connection, error) {
	if len(c.Addresses) == 0 {
		return nil, permanent(InvalidArgument, "the client has no Addresses")
	}
	if leader := c.leader.Swap(nil); leader != nil {
		if made, err := c.dial(ctx, *leader); err == nil {
			return made, nil
		}
	}
	var telling error
	mayPass, allRefuse := false, true
	for i := range c.Addresses {
		turn := (first + i) % len(c.Addresses)
		made, err := c.dial(ctx, c.Addresses[turn])
		if err == nil {
			c.turn = turn
			return made, nil
		}
		if telling == nil || CodeOf(telling) == "" && CodeOf(err) != "" {
			telling = certainError{err}
		}
		mayPass, allRefuse = mayPass || dialMayPass(err), allRefuse && errors.Is(err, syscall.ECONNREFUSED)
	}
	if now := time.Now(); allRefuse {
		c.refusedAt.Store(&now)
	}
	addresses := strings.Join(c.Addresses, ",")
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case mayPass:
		return nil, temporary(ConnectFailed, "no connection to %s: %w", addresses, telling)
	case CodeOf(telling) == "":
		return nil, permanent(ConnectFailed, "no connection to %s: %w", addresses, telling)
	}
	return nil, telling
}

func dialMayPass(err error) bool {
	if CodeOf(err) != "" {
		return IsRetriable(err)
	}
	var certificate *tls.CertificateVerificationError
	var address *net.AddrError
	return !errors.As(err, &certificate) && !errors.As(err, &address)
}

func (c *Client) dial(ctx context.Context, address string) (*connection, error) {
	address = strings.TrimSpace(address)
	if !strings.Contains(address, ":") || strings.HasSuffix(address, "]") {
		address += ":8400"
	}
	dialer := net.Dialer{Timeout: 10 * time.Second}
	if len(c.Addresses) > 1 {
		dialer.Timeout = time.Second // a host that is off refuses nothing
	}
	plain, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	socket, isPrivate := plain, c.TLS != nil || plain.RemoteAddr().(*net.TCPAddr).IP.IsLoopback()
	if c.TLS != nil {
		config := c.TLS.Clone()
		if config.ServerName == "" {
			config.ServerName, _, _ = net.SplitHostPort(address)
		}
		config.NextProtos = []string{"sidelog/1"}
		socket = tls.Client(plain, config)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*silence)
	defer cancel()
	defer context.AfterFunc(ctx, func() { plain.Close() })()
	if err := exchangePrefaces(socket); err != nil {
		plain.Close()
		return nil, err
	}
	made := newConnection(socket)
	if err := c.greet(ctx, made, isPrivate); err != nil {
		made.end(err)
		return nil, err
	}
	return made, nil
}

func exchangePrefaces(socket net.Conn) error {
	const codeTLSRequired, codeShuttingDown = 8, 11
	socket.SetDeadline(time.Now().Add(silence))
	defer socket.SetDeadline(time.Time{})
	if _, err := socket.Write([]byte("\xfaSLGC\x01\x01\x00")); err != nil {
		return err
	}
	answer := make([]byte, 8)
	if _, err := io.ReadFull(socket, answer); err != nil {
		return err
	}
	r := &reader{rest: answer}
	magic, version, status := string(r.take(5)), r.u8(), r.u16()
	refusal := &ServerError{Code: status, Class: classFatal, Message: "the server refuses the connection"}
	switch {
	case magic != "\xfaSLGC" || status == 0 && version != 1:
		return violation("it is no sidelog: %x", answer)
	case status == 0:
		return nil
	case status == codeTLSRequired:
		refusal.Message += ": it wants TLS"
	case status == codeShuttingDown:
		refusal.Class |= classRetriable
	}
	return refusal
}

func (c *Client) greet(ctx context.Context, made *connection, isPrivate bool) error {
	const minor, serversIdleTime, tlvGrease = 1, 0, 0x0a0a
	const features = featureGroups | featureJobs | featureSchedules | featureKeys
	var cluster [16]byte
	var wantsToken bool
	grease := message{}.u16(tlvGrease).sized([]byte{byte(rand.Uint32())})
	limits := message{}.u16(minor).u32(maxFrame).u32(serversIdleTime).u64(features)
	hello := &request{op: opHello, payload: limits.raw(c.cluster[:]).text("go/2").sized(grease), timeout: silence}
	hello.parse = func(r *reader) {
		r.u16() // minor
		made.maxFrame = int(r.u32())
		made.idle.Store(int64(milliseconds(r.u32())))
		made.features = r.u64()
		copy(cluster[:], r.take(16))
		r.sized() // node
		made.maxBatch, _, wantsToken, _ = int(r.u32()), r.u16(), r.u8() != 0, r.sized()
		for range r.u16() {
			r.sized() // a mechanism
		}
		r.end()
	}
	if err := hello.sendOnce(ctx, made); err != nil {
		return err
	}
	if wantsToken {
		if err := c.authenticate(ctx, made, isPrivate); err != nil {
			return err
		}
	}
	c.cluster = cluster
	return nil
}

func (c *Client) authenticate(ctx context.Context, made *connection, isPrivate bool) error {
	if c.Token == "" {
		return permanent(AuthRequired, "the server wants a token: give one, as by SIDELOG_TOKEN")
	}
	if !isPrivate {
		return permanent(TLSRequired, "the token would leave this machine unencrypted: use TLS")
	}
	auth := &request{op: opAuth, payload: message{}.text("token").bytes([]byte(c.Token)).sized(nil), timeout: silence}
	auth.parse = func(r *reader) { _, _, _ = r.u8(), r.bytes(), r.end() }
	return auth.sendOnce(ctx, made)
}
