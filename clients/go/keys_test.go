package sidelog_test

import (
	"errors"
	"strconv"
	"sync"
	"testing"

	"sidelog"
)

func unchanged(key string, since uint64) sidelog.Conditions {
	return sidelog.Conditions{UnchangedSince: map[string]uint64{key: since}}
}

func keyed(key, value string) sidelog.Record {
	return sidelog.Record{Key: []byte(key), Value: []byte(value)}
}

func TestAReadByKeyFollowsPagesAndGuardsAnAppend(t *testing.T) {
	client := newClient(t)
	must(t, client.CreateLogWithKeyIndex(ctx, "orders"))
	must(t, client.CreateLogWithKeyIndex(ctx, "orders"))
	const count = 3000 // the records of one key need more than one page
	producer, err := client.NewProducerContext(ctx, "orders", "")
	must(t, err)
	var records []sidelog.Record
	for n := range count {
		records = append(records, keyed([]string{"a", "b"}[n%2], string(make([]byte, 1000))))
	}
	must(t, producer.AppendContext(ctx, records...))
	for options, want := range map[sidelog.FetchKeyOptions][2]int{
		{}: {count / 2, 1}, {Last: true}: {1, count - 1}, {From: 10, Limit: 2}: {2, 11},
	} {
		history, err := client.FetchKey(ctx, "orders", "b", options)
		must(t, err)
		got := [2]int{len(history.Records), int(history.Records[0].Offset)}
		if got != want || history.IsComplete != (options.Limit == 0) {
			t.Errorf("%+v: the count and the first offset are %v, want %v", options, got, want)
		}
	}

	when := sidelog.Conditions{UnchangedSince: map[string]uint64{"a": count, "b": 2}, AppendID: 7}
	_, err = client.AppendIf(ctx, "orders", when, keyed("a", "x"))
	changed, ok := errors.AsType[*sidelog.KeyChangedError](err)
	if !ok || *changed != (sidelog.KeyChangedError{Key: "b", Offset: 3}) {
		t.Errorf("got the error %v", err)
	}
	when.UnchangedSince["b"] = count
	for _, isRepeat := range []bool{false, true} {
		receipt, err := client.AppendIf(ctx, "orders", when, keyed("a", "x"), keyed("b", "y"))
		if err != nil || receipt != (sidelog.BatchReceipt{Offset: count, NextOffset: count + 2, Duplicate: isRepeat}) {
			t.Errorf("got %+v, %v", receipt, err)
		}
	}
	_, err = client.FetchKey(ctx, "default", "a", sidelog.FetchKeyOptions{})
	wantError(t, err, sidelog.NoKeyIndex)
}

func TestConcurrentWritersLoseNoUpdate(t *testing.T) {
	client := newClient(t)
	must(t, client.CreateLogWithKeyIndex(ctx, "counters"))
	increment := func() error {
		history, err := client.FetchKey(ctx, "counters", "n", sidelog.FetchKeyOptions{})
		if err == nil {
			next := keyed("n", strconv.Itoa(len(history.Records)))
			_, err = client.AppendIf(ctx, "counters", unchanged("n", history.NextOffset), next)
		}
		return err
	}
	var writers sync.WaitGroup
	for range 10 {
		writers.Go(func() {
			for errors.Is(increment(), sidelog.KeyChanged) {
			}
		})
	}
	writers.Wait()
	history, err := client.FetchKey(ctx, "counters", "n", sidelog.FetchKeyOptions{})
	must(t, err)
	var values string
	for _, record := range history.Records {
		values += string(record.Value)
	}
	if values != "0123456789" {
		t.Errorf("the values are %s", values)
	}
}
