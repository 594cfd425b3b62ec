package sidelog_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"
	"time"

	"sidelog"
)

var errEnough = errors.New("enough events")

func summary(event sidelog.TableEvent) string {
	if event.Type != sidelog.TableRecord {
		return string(event.Type)
	}
	if event.Record.Value == nil {
		return fmt.Sprintf("-%s", event.Record.Key)
	}
	return fmt.Sprintf("%s=%s", event.Record.Key, event.Record.Value)
}

// readTable expects exactly these events, and returns them. After each event, it runs the action with that index.
func readTable(
	t *testing.T, client *sidelog.Client, checkpoint string, want []string, actions map[int]func(),
) (events []sidelog.TableEvent) {
	t.Helper()
	limited, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	options := sidelog.TableOptions{Checkpoint: checkpoint}
	wantError(t, client.ReadTable(limited, "table", options, func(event sidelog.TableEvent) error {
		wantEqual(t, summary(event), want[len(events)])
		if action := actions[len(events)]; action != nil {
			action()
		}
		if events = append(events, event); len(events) == len(want) {
			return errEnough
		}
		return nil
	}), errEnough)
	return events
}

func tableError(ctx context.Context, client *sidelog.Client, checkpoint string, each func() error) error {
	options := sidelog.TableOptions{Checkpoint: checkpoint}
	return client.ReadTable(ctx, "table", options, func(sidelog.TableEvent) error { return each() })
}

func fillTable(t *testing.T, client *sidelog.Client, records ...sidelog.Record) {
	producer, err := client.NewProducerContext(ctx, "table", "")
	must(t, err)
	must(t, producer.AppendContext(ctx, records...))
}

func TestATableResumesAfterEveryEvent(t *testing.T) {
	client := newClient(t)
	// Only a log that is not compacted yet accepts the records without a key.
	must(t, client.CreateLogWithKeyIndex(ctx, "table"))
	fillTable(t, client, keyed("a", "1"), job, keyed("", ""), sidelog.Record{Key: []byte("a")}, job)
	must(t, client.EnsureCompactedLog(ctx, "table", hourly))
	want := []string{"reset", "a=1", "=", "-a", "caught_up"}
	events := readTable(t, client, "", want, nil)
	uid := events[0].Checkpoint[:32]
	for index, offset := range []string{"0", "1", "3", "4", "5"} {
		term := ":1"
		if index == 0 {
			term = ""
		}
		wantEqual(t, events[index].Checkpoint, uid+":"+offset+term)
		readTable(t, client, events[index].Checkpoint, want[min(index+1, 4):], nil)
	}
	for _, foreign := range []string{uid + ":6", strings.Repeat("0", 32) + ":1"} {
		readTable(t, client, foreign, want, nil)
	}
	for _, malformed := range []string{"7", uid, uid + ":-1", uid[2:] + ":1", uid + ":9007199254740992"} {
		wantError(t, tableError(ctx, client, malformed, nil), sidelog.InvalidArgument)
	}
	readTable(t, client, "", append(want, "b=later"), map[int]func(){0: func() { fillTable(t, client, keyed("b", "later")) }})
}

func TestATableReaderEndsWithItsContextItsClientOrAnError(t *testing.T) {
	client := newClient(t)
	wantError(t, tableError(ctx, client, "", nil), sidelog.LogNotFound)
	must(t, client.CreateLog(ctx, "table"))
	fillTable(t, client, keyed("a", "1"), keyed("b", "2"))
	for last := range 4 { // The last event is TableCaughtUp, after which the reader would wait.
		cancelable, cancel := context.WithCancel(ctx)
		count := 0
		wantError(t, tableError(cancelable, client, "", func() error {
			if count++; count > last {
				cancel()
			}
			return nil
		}), context.Canceled)
		cancel()
		wantEqual(t, count, last+1)
	}
	wantError(t, tableError(ctx, client, "", func() error { client.Close(); return nil }), sidelog.ClientClosed)
	// The application's own error must not be taken for a reason to start again.
	wantError(t, tableError(ctx, client, "", func() error { return sidelog.LogChanged }), sidelog.LogChanged)

	count := 0
	wantError(t, tableError(ctx, client, "", func() error {
		count++
		fillTable(t, client, keyed("c", "3"))
		return client.TrimLog(ctx, "table", 2)
	}), sidelog.InvalidArgument)
	wantEqual(t, count, 1)
}

func TestATableContinuesAfterARestartAndResetsInAReplacedLog(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	address, stop := serve(t, privateAddress(), "--data-dir", data)
	restart := func(data string) {
		stop()
		_, stop = serve(t, address, "--data-dir", data)
	}
	write := func(record sidelog.Record) {
		writer := connect(t, &sidelog.Client{Addresses: []string{address}})
		must(t, writer.EnsureCompactedLog(ctx, "table", hourly))
		fillTable(t, writer, record)
	}
	client := connect(t, &sidelog.Client{Addresses: []string{address}})
	write(keyed("a", "1"))
	want := []string{"reset", "a=1", "caught_up", "b=2", "reset", "c=3", "caught_up", "reset", "d=4", "caught_up"}
	readTable(t, client, "", want, map[int]func(){
		2: func() { restart(data); write(keyed("b", "2")) },
		3: func() { must(t, client.DeleteLog(ctx, "table")); write(keyed("c", "3")) },
		6: func() { restart(t.TempDir()); write(keyed("d", "4")) },
	})
}

func TestATableSkipsOnlyTheRecordsThatTheServerCannotRead(t *testing.T) {
	const opProduce, opFetch, atCompression, atFirstKeyLength = 0x20, 0x30, 53, 85
	address := newClient(t).Addresses[0]
	client := editingProxy(t, address, func(frame []byte) []byte {
		at := strings.Index(string(frame), "SLB1")
		if at < 0 {
			return frame
		}
		batch := frame[at:]
		switch {
		case frame[atOp] == opProduce && strings.Contains(string(batch), "not gzip"):
			batch[atCompression] = 1
		case frame[atOp] == opProduce && strings.Contains(string(batch), "malformed"):
			batch[atFirstKeyLength] = 0xff
		case frame[atOp] == opFetch && strings.HasSuffix(string(batch), "damaged in transit"):
			batch[len(batch)-1]++
			return frame
		default:
			return frame
		}
		binary.BigEndian.PutUint32(batch[40:], crc32.ChecksumIEEE(batch[44:]))
		binary.BigEndian.PutUint32(batch[4:], crc32.ChecksumIEEE(batch[8:72]))
		return frame
	})
	must(t, client.CreateLog(ctx, "table"))
	fillTable(t, client, keyed("a", "malformed"), keyed("b", "2"))
	fillTable(t, client, keyed("c", "not gzip"))
	events := readTable(t, client, "", []string{"reset", "b=2", "caught_up"}, nil)
	fillTable(t, client, keyed("d", "damaged in transit"))
	wantError(t, tableError(ctx, client, events[2].Checkpoint, func() error { return nil }), sidelog.CorruptBatch)
}

func TestAfterAPassCopiesAreMarkedAndAnOvertakenTableResets(t *testing.T) {
	client := newClient(t)
	must(t, client.EnsureCompactedLog(ctx, "table", hourly))
	compact := func() {
		fillTable(t, client, keyed("kept", "old"), keyed("erased", "x"), keyed("kept", "new"), sidelog.Record{Key: []byte("erased")})
		must(t, client.EnableCompaction(ctx, "table", time.Second))
		eventually(t, func() bool {
			status, err := client.DescribeLog(ctx, "table")
			return err == nil && status.Start > 0
		})
		must(t, client.EnableCompaction(ctx, "table", time.Hour))
	}
	want := []string{"reset", "caught_up", "reset", "kept=new", "caught_up"}
	events := readTable(t, client, "", want, map[int]func(){1: compact})
	readTable(t, client, events[1].Checkpoint, want[2:], nil)
	status, err := client.DescribeCompaction(ctx, "table")
	must(t, err)
	wantEqual(t, []any{status.LiveKeys, status.Counted.IsZero()}, []any{uint64(1), false})

	copies := []sidelog.Record{events[3].Record}
	takeOne := func(record sidelog.Record) error { copies = append(copies, record); return errEnough }
	wantError(t, client.Read(ctx, "table", sidelog.Earliest, takeOne), errEnough)
	for _, options := range []sidelog.FetchKeyOptions{{}, {From: sidelog.Earliest}, {Last: true}, {From: sidelog.Earliest, Last: true}} {
		history, err := client.FetchKey(ctx, "table", "kept", options)
		must(t, err)
		copies = append(copies, history.Records...)
	}
	// A follower whose function has failed gets the same copy again.
	limited, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	for _, from := range []uint64{sidelog.Earliest, 0} {
		for range 2 {
			from, err = client.FollowKey(limited, "table", "kept", from, takeOne)
			wantError(t, err, errEnough)
		}
	}
	wantEqual(t, len(copies), 10)
	for _, record := range copies {
		wantEqual(t, []any{string(record.Value), record.IsCopy()}, []any{"new", true})
		wantEqual(t, record.AppendTime.String(), record.AppendTime.Local().String())
	}

	must(t, errorOf(client.Append(ctx, "table", copies[0])))
	history, err := client.FetchKey(ctx, "table", "kept", sidelog.FetchKeyOptions{From: sidelog.Earliest})
	must(t, err)
	wantEqual(t, []bool{history.Records[0].IsCopy(), history.Records[1].IsCopy()}, []bool{true, false})
	wantError(t, errorOf(client.FetchKey(ctx, "table", "kept", sidelog.FetchKeyOptions{From: 1})), sidelog.OffsetOutOfRange)
	wantError(t, errorOf(client.FollowKey(ctx, "table", "kept", 1, takeOne)), sidelog.OffsetOutOfRange)
}
