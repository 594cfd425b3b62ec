// The tests use the library's public API against real servers.
package sidelog_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"sidelog"
)

var (
	ctx   = context.Background()
	quiet = slog.New(slog.DiscardHandler)
	job   = sidelog.Record{Value: []byte("job")}
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got the error %v, want %v", err, want)
	}
}

func eventually(t *testing.T, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the condition did not hold within a minute")
		}
	}
}

func listen(t *testing.T) net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	return listener
}

// command returns a sidelog command that runs in dir and sees none of the caller's SIDELOG variables.
func command(t *testing.T, dir string, args ...string) *exec.Cmd {
	program, err := filepath.Abs("../../dist/sidelog.cjs")
	must(t, err)
	cmd := exec.Command("node", append([]string{program}, args...)...)
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH")}
	return cmd
}

// serve starts a server with an empty data directory. An empty address selects a free port.
func serve(t *testing.T, address string, args ...string) (_ string, stop func()) {
	if address == "" {
		address = "127.0.0.1:0"
	}
	cmd := command(t, t.TempDir(), append([]string{"serve", "--listen", address}, args...)...)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	stop = func() { cmd.Process.Kill(); cmd.Wait() }
	t.Cleanup(stop)
	var ready struct{ Address string }
	must(t, json.NewDecoder(stdout).Decode(&ready))
	return ready.Address, stop
}

// privateAddress selects a free port on a random loopback address, for a server that a test restarts. While that
// server is down, another test's server or connection could take its port on 127.0.0.1.
func privateAddress() string {
	return fmt.Sprintf("127.%d.%d.%d:0", 1+rand.N(254), rand.N(256), 1+rand.N(254))
}

// connect waits until the server accepts requests from the client.
func connect(t *testing.T, client *sidelog.Client) *sidelog.Client {
	t.Cleanup(client.Close)
	var err error
	eventually(t, func() bool {
		err = client.CreateLog(ctx, "default")
		return !sidelog.IsRetriable(err)
	})
	must(t, err)
	return client
}

func newClient(t *testing.T) *sidelog.Client {
	t.Parallel()
	address, _ := serve(t, "")
	return connect(t, &sidelog.Client{Addresses: []string{address}})
}

// enqueue creates a log with the group g, which allows one attempt, and appends jobs.
func enqueue(t *testing.T, client *sidelog.Client, log string, count int) {
	must(t, client.CreateLog(ctx, log))
	must(t, client.EnsureGroup(ctx, log, "g", sidelog.GroupSettings{MaxAttempts: 1}))
	for range count {
		_, err := client.Append(ctx, log, job)
		must(t, err)
	}
}

func statusOf(t *testing.T, client *sidelog.Client, log string, offset int) sidelog.JobStatus {
	status, err := client.DescribeJob(ctx, log, "g", uint64(offset))
	must(t, err)
	return status
}
