package sidelog

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"time"
)

func exchangePrefaces(socket net.Conn) error {
	const codeTLSRequired, codeShuttingDown, codeOverloaded = 8, 11, 404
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
	case status == codeShuttingDown, status == codeOverloaded:
		refusal.Class |= classRetriable
	}
	return refusal
}

func (c *Client) greet(ctx context.Context, made *connection, expected clusterID, isPrivate bool) error {
	const minor, serversIdleTime, tlvGrease = 1, 0, 0x0a0a
	const features = featureGroups | featureJobs | featureSchedules | featureIdempotency |
		featureKeys | featureCron | featureOutcomes | featureScheduleIDs | featureBudget | featureAppendIDCheck |
		featureAttempts | featureFollowKey | featureFair | featureJobSearch | featureCompaction | featureTableStart |
		featurePrevTerm
	var wantsToken bool
	grease := message{}.u16(tlvGrease).sized([]byte{byte(rand.Uint32())})
	limits := message{}.u16(minor).u32(maxFrame).u32(serversIdleTime).u64(features)
	hello := &request{op: opHello, payload: limits.raw(expected[:]).text("go/2").sized(grease), timeout: silence}
	hello.parse = func(r *reader) {
		r.u16() // minor
		made.maxFrame = int(r.u32())
		made.idle.Store(int64(milliseconds(r.u32())))
		made.features = r.u64()
		copy(made.cluster[:], r.take(16))
		r.sized() // node
		made.maxBatch, _, wantsToken, _ = int(r.u32()), r.u16(), r.u8() != 0, r.sized()
		for range r.u16() {
			r.sized() // a mechanism
		}
		r.end()
	}
	if err := hello.sendOnce(ctx, made, 0); err != nil {
		return err
	}
	if wantsToken {
		return c.authenticate(ctx, made, isPrivate)
	}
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
	return auth.sendOnce(ctx, made, 0)
}
