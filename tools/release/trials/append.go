// This program appends one record with the unpacked module.
package main

import (
	"context"
	"log"

	"sidelog"
)

func main() {
	ctx := context.Background()
	client, err := sidelog.Connect(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := client.Append(ctx, "default", sidelog.Record{Value: []byte("42")}); err != nil {
		log.Fatal(err)
	}
}
