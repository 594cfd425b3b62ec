package sidelog_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"testing"

	"sidelog"
)

var (
	ctx    = context.Background()
	client *sidelog.Client
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// The examples create logs, so they run only against a server that is named for this purpose.
func TestMain(m *testing.M) {
	address := os.Getenv("EXAMPLES_SERVER")
	if address == "" {
		fmt.Println("skipped: set EXAMPLES_SERVER to the address of an empty sidelog server")
		return
	}
	check(os.Setenv("SIDELOG_TO", address))
	var err error
	client, err = sidelog.Connect(ctx)
	check(err)
	defer client.Close()
	m.Run()
}
