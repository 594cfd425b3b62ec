// A Go application for mixed-load.test.ts. Its arguments are the log that it appends to, the log that it follows, and
// a compacted log. It appends each line of its input, and prints what it stores and reads.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"

	"sidelog"
)

func main() {
	ctx := context.Background()
	client, err := sidelog.Connect(ctx)
	check(err)
	go func() { check(client.Read(ctx, os.Args[2], 0, printRecord, sidelog.Follow())) }()
	go func() { check(client.ReadTable(ctx, os.Args[3], sidelog.TableOptions{}, printEvent)) }()
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		_, err := client.Append(ctx, os.Args[1], sidelog.Record{Value: []byte(input.Text())})
		check(err)
		fmt.Println("stored")
	}
}

func printRecord(record sidelog.Record) error {
	_, err := fmt.Printf("read %s\n", record.Value)
	return err
}

func printEvent(event sidelog.TableEvent) error {
	switch {
	case event.Type == sidelog.TableReset:
		fmt.Println("reset")
	case event.Type == sidelog.TableRecord && event.Record.Value == nil:
		fmt.Printf("delete %s\n", event.Record.Key)
	case event.Type == sidelog.TableRecord:
		fmt.Printf("set %s %s\n", event.Record.Key, event.Record.Value)
	}
	return nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
