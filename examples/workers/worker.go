// A worker over HTTP: go run worker.go LOG GROUP. Put your own work into handle.
package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

var server = cmp.Or(os.Getenv("SIDELOG_TO"), "127.0.0.1:8400")
var client = http.Client{Timeout: 40 * time.Second}
var stop = make(chan os.Signal, 1)

type answer struct {
	Message string
	Records []map[string]any
}

func handle(record map[string]any) error {
	var mail struct{ To string }
	err := json.Unmarshal([]byte(fmt.Sprint(record["value"])), &mail)
	if err == nil {
		fmt.Println("sent", mail.To)
	}
	return err
}

// post tries again while the server is away. Both requests are safe to repeat.
func post(path string, body any) (result answer) {
	url := "http://" + server + "/v1/logs/" + os.Args[1] + "/groups/" + os.Args[2] + path
	text, _ := json.Marshal(body)
	for ; ; time.Sleep(time.Second / 2) {
		response, err := client.Post(url, "application/json", strings.NewReader(string(text)))
		if err == nil && cmp.Or(json.NewDecoder(response.Body).Decode(&result), response.Body.Close()) == nil {
			if response.StatusCode == 200 {
				return result
			} else if response.StatusCode < 500 {
				log.Fatal(result.Message)
			}
		}
		if len(stop) > 0 {
			log.Fatal("stopped while the server was away")
		}
	}
}

func main() {
	for signal.Notify(stop, syscall.SIGTERM); len(stop) == 0; {
		for _, record := range post("/claim?wait=2s", struct{}{}).Records {
			result := map[string]any{"token": record["token"], "action": "done"}
			if len(stop) > 0 {
				result["action"] = "release"
			} else if err := handle(record); err != nil {
				result["action"], result["error"] = "again", err.Error()
			}
			post("/settle", []any{result})
		}
	}
}
