// The service publishes each change of a customer to the log "orders", with the customer's id as the key.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"os"

	"sidelog"
)

func main() {
	client, err := sidelog.Connect(context.Background())
	check(err)

	// The caller's idempotency key makes a retry safe, and identifies the event in the audit.
	publish := func(w http.ResponseWriter, r *http.Request, value []byte) {
		id := r.Header.Get("Idempotency-Key")
		if id == "" || len(id) > 64 {
			http.Error(w, "the Idempotency-Key header must have 1 to 64 bytes", http.StatusBadRequest)
			return
		}
		headers := []sidelog.Header{{Name: "event-id", Value: []byte(id)}}
		record := sidelog.Record{Key: []byte(r.PathValue("id")), Value: value, Headers: headers}
		_, err := client.Append(r.Context(), "orders", record, sidelog.IdempotencyKey(id))
		switch {
		case err == nil:
			w.WriteHeader(http.StatusNoContent)
		case errors.Is(err, sidelog.IdempotencyKeyReused):
			http.Error(w, "the Idempotency-Key was used for another change", http.StatusUnprocessableEntity)
		default:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	}

	// The body is the customer's complete state, because compaction keeps only the latest record of a key.
	http.HandleFunc("PUT /customers/{id}", func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 64<<10))
		if err != nil || !json.Valid(body) {
			http.Error(w, "the body must be JSON of at most 64 KiB", http.StatusBadRequest)
			return
		}
		publish(w, r, body)
	})
	// A record with a nil value is a tombstone.
	http.HandleFunc("DELETE /customers/{id}", func(w http.ResponseWriter, r *http.Request) { publish(w, r, nil) })

	listener, err := net.Listen("tcp", "127.0.0.1:"+os.Getenv("SERVICE_PORT"))
	check(err)
	log.Println("service is listening")
	check(http.Serve(listener, nil))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
