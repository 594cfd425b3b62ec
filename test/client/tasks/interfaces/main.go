// Enqueues or runs the task "invoice" with the Go library, which has no task layer.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"

	"sidelog"
)

func main() {
	ctx := context.Background()
	client, err := sidelog.Connect(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if os.Args[1] == "enqueue" {
		_, err = client.Append(ctx, "billing", sidelog.Record{
			Key:     []byte("acme"),
			Value:   []byte(`{"order":7}`),
			Headers: []sidelog.Header{{Name: "task", Value: []byte("invoice")}},
		})
	} else {
		err = client.Work(ctx, "billing", "tasks", sidelog.Returning(run), sidelog.WorkOptions{UntilEmpty: true})
	}
	if err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, job *sidelog.Job) (any, error) {
	for _, header := range job.Headers {
		if header.Name == "task" && string(header.Value) == "invoice" {
			var input struct{ Order int }
			if err := json.Unmarshal(job.Value, &input); err != nil {
				return nil, sidelog.Dead(err)
			}
			return fmt.Sprintf("invoice %d", input.Order), nil
		}
	}
	return nil, fmt.Errorf("unknown task")
}
