// For each batch, a line of hexadecimal digits: its records, and the batch that they make.
package main

import (
	"bufio"
	"encoding/hex"
	"fmt"
	"os"
)

func shown(value []byte) string {
	if value == nil {
		return "-"
	}
	return hex.EncodeToString(value)
}

// This file is built together with the example, and ends the program before the example's main begins.
func init() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		data, _ := hex.DecodeString(lines.Text())
		batch := &reader{rest: data}
		records, err := readBatch(batch)
		if err != nil || len(batch.rest) > 0 {
			fmt.Println("bad")
			continue
		}
		var body message
		for _, r := range records {
			fmt.Printf("%d:%d:%s:%s ", r.Offset, r.Time, shown(r.Key), shown(r.Value))
			body = body.raw(r.encode())
		}
		fmt.Println("|", shown(new(Producer).encodeBatch(body, len(records))))
	}
	os.Exit(0)
}
