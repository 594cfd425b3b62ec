package sidelog

import (
	"errors"
	"math/rand/v2"
	"sync"
	"time"
)

const (
	leaderlessMax = time.Second // how long a node may report that it has no leader; an election takes less
	stayFirst     = 2 * time.Second
	stayMax       = 16 * time.Second
	outageGap     = time.Minute // failures that are further apart belong to separate outages
)

const (
	noLeader      Code = "NO_LEADER"
	serverTimeout Code = "TIMEOUT"
	internalError Code = "INTERNAL"
)

// A failover limits how often a client leaves a node that responds but cannot serve it. The client cannot tell
// a broken node from a broken cluster. It therefore tries each address once without delay, and then stays
// longer at each node, so that an outage does not cause a reconnect storm.
type failover struct {
	mu         sync.Mutex
	moves      int // during the current outage
	movedAt    time.Time
	staysUntil time.Time
}

// tryMove returns true, and counts the move, if there is another address and the client may move again.
func (f *failover) tryMove(addressCount int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if addressCount < 2 || now.Before(f.staysUntil) {
		return false
	}
	if now.Sub(f.movedAt) > outageGap {
		f.moves = 0
	}
	f.moves, f.movedAt = f.moves+1, now
	if rounds := min(f.moves/addressCount, 16); rounds > 0 {
		stay := min(stayMax, stayFirst<<(rounds-1))
		f.staysUntil = now.Add(stay/2 + rand.N(stay/2))
	}
	return true
}

// leaveIfAllowed drains the connection, unless the client has nowhere to go or has moved too often.
func (c *connection) leaveIfAllowed() {
	c.mu.Lock()
	c.draining = c.draining || c.mayLeave()
	c.mu.Unlock()
	c.endIfDrained()
}

// suspectsNode records an error response, and returns true if another node might do better. It sees every
// error response, also to a request that is not retried or whose context has ended. It requires c.mu.
func (c *connection) suspectsNode(refusal *ServerError) bool {
	if !errors.Is(refusal, noLeader) {
		return errors.Is(refusal, serverTimeout) || errors.Is(refusal, LogStopped) || errors.Is(refusal, internalError)
	}
	if time.Since(c.leaderlessSince) > outageGap {
		c.leaderlessSince = time.Now()
	}
	return time.Since(c.leaderlessSince) >= leaderlessMax
}
