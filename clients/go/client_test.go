package sidelog_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sidelog"
)

func TestRequestsWithShortDeadlinesGetPastAFrozenAddress(t *testing.T) {
	addresses := []string{listen(t).Addr().String(), newClient(t).Addresses[0]}
	client := &sidelog.Client{Addresses: addresses}
	defer client.Close()
	eventually(t, func() bool {
		short, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
		defer cancel()
		return client.CreateLog(short, "default") == nil
	})
}

func TestAddressForms(t *testing.T) {
	address := newClient(t).Addresses[0]
	_, port, _ := strings.Cut(address, ":")
	for _, form := range []string{port, ":" + port, " http://" + address + "/", "sidelog://" + address} {
		connect(t, &sidelog.Client{Addresses: []string{form}})
	}
	for _, form := range []string{"ftp://" + address, "http://a:b@" + address, "http://" + address + "/v1"} {
		wantError(t, (&sidelog.Client{Addresses: []string{form}}).CreateLog(ctx, "x"), sidelog.InvalidArgument)
	}
}

func TestOnlyAppendsContinueAfterAnEmptyRestart(t *testing.T) {
	t.Parallel()
	address, stop := serve(t, privateAddress())
	var notices atomic.Int32
	client := connect(t, &sidelog.Client{Addresses: []string{address}, OnLogReplaced: func(string) { notices.Add(1) }})
	_, err := client.Append(ctx, "default", job)
	must(t, err)
	producer, err := client.NewProducerContext(ctx, "default", "named")
	must(t, err)
	position, err := client.OpenPositionContext(ctx, "default", "reader")
	must(t, err)
	stop()
	serve(t, address)
	connect(t, &sidelog.Client{Addresses: []string{address}})

	var appends sync.WaitGroup
	for _, options := range [][]sidelog.AppendOption{nil, nil, {sidelog.IdempotencyKey("k")}, {sidelog.After(time.Hour)}} {
		appends.Go(func() {
			if _, err := client.Append(ctx, "default", job, options...); err != nil {
				t.Error(err)
			}
		})
	}
	appends.Wait()
	if notices.Load() != 1 {
		t.Errorf("OnLogReplaced was called %d times", notices.Load())
	}
	ignore := func(sidelog.Record) error { return nil }
	wantError(t, producer.AppendContext(ctx, job), sidelog.LogChanged)
	wantError(t, position.Read(ctx, ignore), sidelog.LogChanged)
	wantError(t, client.Read(ctx, "default", 1, ignore), sidelog.WrongCluster)
	must(t, client.Read(ctx, "default", sidelog.Earliest, ignore))
	must(t, client.Read(ctx, "default", 1, ignore))
}

func TestEachConnectionReadsTheFilesOfCertManager(t *testing.T) {
	dir, secret := t.TempDir(), t.TempDir()
	must(t, command(t, dir, "certs", "init").Run())
	must(t, command(t, dir, "certs", "issue", "client", "app").Run())
	install := func(from, to string) {
		data, err := os.ReadFile(filepath.Join(dir, "certs/app", from))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(secret, to), data, 0o600))
	}
	install("ca.pem", "ca.crt")
	address, _ := serve(t, "", "--tls-dir", filepath.Join(dir, "certs"), "--no-local-identity")
	t.Setenv("SIDELOG_TO", "https://"+address)
	t.Setenv("SIDELOG_TLS_DIR", secret)
	client, err := sidelog.FromEnv()
	must(t, err)
	if client.CreateLog(ctx, "default") == nil {
		t.Fatal("the server accepted a client without a certificate")
	}
	client.Close()
	install("client.pem", "tls.crt")
	install("client-key.pem", "tls.key")
	eventually(t, func() bool {
		_, err := client.Append(ctx, "default", job)
		return err == nil
	})
	client.Close()
}

func TestTheReadmeInstallsFromAGitURL(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile("README.md")
	must(t, err)
	library, err := filepath.Abs("../../examples/clients/go")
	must(t, err)
	install := strings.Replace(strings.Split(string(readme), "```")[1], "sh\n", "", 1)
	cmd := exec.Command("bash", "-ec", `
		mkdir -p origin/examples/clients app && cp -r "$LIBRARY" origin/examples/clients
		git -C origin init -q && git -C origin add .
		git -C origin -c user.name=test -c user.email=test@example.com commit -qm test
		SIDELOG_GIT_URL=file://$PWD/origin
		cd app && go mod init app
		echo 'package main; import "sidelog"; func main() { sidelog.FromEnv() }' > main.go
		`+install+"go build -buildvcs=false")
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "LIBRARY="+library, "GOPROXY=off")
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
}

func TestConnectWaitsForANodeThatIsNotReady(t *testing.T) {
	listener := listen(t)
	var attempts atomic.Int32
	go func() {
		for socket, err := listener.Accept(); err == nil; socket, err = listener.Accept() {
			attempts.Add(1)
			socket.Read(make([]byte, 8))
			socket.Write([]byte("\xfaSLGC\x01\x01\x94")) // the status OVERLOADED
			socket.Close()
		}
	}()
	t.Setenv("SIDELOG_TO", listener.Addr().String())
	short, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if _, err := sidelog.Connect(short); err == nil || attempts.Load() < 2 {
		t.Errorf("%d attempts ended with %v", attempts.Load(), err)
	}
}
