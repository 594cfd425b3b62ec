package sidelog_test

import (
	"errors"
	"fmt"
	"time"

	"sidelog"
)

func ExampleConnect() {
	// The address is SIDELOG_TO, or else 127.0.0.1:8400.
	client, err := sidelog.Connect(ctx)
	check(err)
	defer client.Close()

	_, err = client.DescribeLog(ctx, "missing")
	fmt.Println(errors.Is(err, sidelog.LogNotFound), sidelog.IsRetriable(err))
	// Output: true false
}

func ExampleClient_Append() {
	check(client.CreateLog(ctx, "orders"))

	order := sidelog.Record{Key: []byte("ada"), Value: []byte("tea")}
	for range 2 {
		receipt, err := client.Append(ctx, "orders", order, sidelog.IdempotencyKey("order-7"))
		check(err)
		fmt.Println(receipt.Offset, receipt.Duplicate)
	}
	// Output:
	// 0 false
	// 0 true
}

func ExampleClient_Read() {
	check(client.CreateLog(ctx, "pages"))
	_, err := client.Append(ctx, "pages", sidelog.Record{Value: []byte("home")})
	check(err)

	check(client.Read(ctx, "pages", sidelog.Earliest, func(record sidelog.Record) error {
		fmt.Printf("%d %s\n", record.Offset, record.Value)
		return nil
	}))
	// Output: 0 home
}

func ExampleClient_OpenPositionContext() {
	check(client.CreateLog(ctx, "payments"))
	_, err := client.Append(ctx, "payments", sidelog.Record{Value: []byte("invoice 7")})
	check(err)

	position, err := client.OpenPositionContext(ctx, "payments", "billing")
	check(err)
	check(position.Read(ctx, func(record sidelog.Record) error {
		fmt.Printf("%s\n", record.Value)
		// Store the position after the work, so that a crash skips no record.
		return position.StoreContext(ctx, record.Offset+1)
	}))
	// Output: invoice 7
}

func ExampleClient_AppendIf() {
	check(client.CreateLogWithKeyIndex(ctx, "accounts"))
	history, err := client.FetchKey(ctx, "accounts", "ada", sidelog.FetchKeyOptions{})
	check(err)

	when := sidelog.Conditions{UnchangedSince: map[string]uint64{"ada": history.NextOffset}}
	opened := sidelog.Record{Key: []byte("ada"), Value: []byte("opened")}
	_, err = client.AppendIf(ctx, "accounts", when, opened)
	check(err)

	// The key has now been written after the read.
	_, err = client.AppendIf(ctx, "accounts", when, opened)
	fmt.Println(errors.Is(err, sidelog.KeyChanged))
	// Output: true
}

func ExampleClient_FollowKey() {
	check(client.CreateLogWithKeyIndex(ctx, "parcels"))
	_, err := client.Append(ctx, "parcels", sidelog.Record{Key: []byte("p7"), Value: []byte("delivered")})
	check(err)

	errDone := errors.New("done")
	_, err = client.FollowKey(ctx, "parcels", "p7", 0, func(record sidelog.Record) error {
		fmt.Printf("%s\n", record.Value)
		return errDone // Return nil to wait for the key's next record.
	})
	if !errors.Is(err, errDone) {
		check(err)
	}
	// Output: delivered
}

func ExampleClient_ReadTable() {
	check(client.EnsureCompactedLog(ctx, "customers", sidelog.LogSettings{Retention: 7 * 24 * time.Hour}))
	_, err := client.Append(ctx, "customers", sidelog.Record{Key: []byte("c1"), Value: []byte("Oslo")})
	check(err)

	cities, errDone := map[string]string{}, errors.New("done")
	err = client.ReadTable(ctx, "customers", sidelog.TableOptions{}, func(event sidelog.TableEvent) error {
		switch record := event.Record; {
		case event.Type == sidelog.TableCaughtUp:
			return errDone // Return nil to receive later changes.
		case event.Type == sidelog.TableReset:
			clear(cities)
		case record.Value == nil:
			delete(cities, string(record.Key))
		default:
			cities[string(record.Key)] = string(record.Value)
		}
		return nil
	})
	if !errors.Is(err, errDone) {
		check(err)
	}
	fmt.Println(cities)
	// Output: map[c1:Oslo]
}

func ExampleAfter() {
	check(client.CreateLog(ctx, "reminders"))

	reminder := sidelog.Record{Value: []byte("renew")}
	receipt, err := client.Append(ctx, "reminders", reminder, sidelog.After(time.Hour))
	check(err)
	status, err := client.DescribeScheduled(ctx, "reminders", receipt.ScheduledID)
	check(err)
	fmt.Println(status.State)
	// Output: pending
}
