package sidelog_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"testing"

	"sidelog"
)

const atOp, atFlags = 4, 5 // positions in a frame

// editingProxy returns a client whose frames pass through edit, in both directions.
func editingProxy(t *testing.T, address string, edit func(frame []byte) []byte) *sidelog.Client {
	const prefaceSize = 8
	relay := func(from, to net.Conn) {
		defer to.Close()
		io.CopyN(to, from, prefaceSize)
		for {
			var frame bytes.Buffer
			if _, err := io.CopyN(&frame, from, 4); err != nil {
				return
			}
			if _, err := io.CopyN(&frame, from, int64(binary.BigEndian.Uint32(frame.Bytes()))); err != nil {
				return
			}
			to.Write(edit(frame.Bytes()))
		}
	}
	listener := listen(t)
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			if server, err := net.Dial("tcp", address); err == nil {
				go relay(client, server)
				go relay(server, client)
			}
		}
	}()
	return connect(t, &sidelog.Client{Addresses: []string{listener.Addr().String()}})
}

func TestListLogsJoinsSeveralFrames(t *testing.T) {
	const opListLogs, flagResponse, flagMore = 0x14, 1, 2
	client := editingProxy(t, newClient(t).Addresses[0], func(frame []byte) []byte {
		if frame[atOp] == opListLogs && frame[atFlags]&flagResponse != 0 {
			frame = bytes.Repeat(frame, 2)
			frame[atFlags] |= flagMore
		}
		return frame
	})
	names, err := client.ListLogs(ctx, "def")
	must(t, err)
	wantEqual(t, names, []string{"default", "default"})
}
