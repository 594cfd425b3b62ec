package sidelog

import (
	"io"
	"net"
	"sync"
)

const chunkSize = 64 << 10

var (
	chunks = sync.Pool{New: func() any { return new([chunkSize]byte) }}
	bodies = sync.Pool{New: func() any { return new(message) }}
)

// An outputQueue holds copies of the frames that wait for the next write. It refers to no memory of a request, so
// a call that has returned, even after a canceled context, cannot change the bytes that the server receives.
// Small frames share a chunk, because TLS makes a system call for each slice.
type outputQueue [][]byte

func (q *outputQueue) add(data []byte) {
	for len(data) > 0 {
		if len(*q) == 0 || len((*q)[len(*q)-1]) == chunkSize {
			*q = append(*q, chunks.Get().(*[chunkSize]byte)[:0])
		}
		last := &(*q)[len(*q)-1]
		size := min(len(data), chunkSize-len(*last))
		*last, data = append(*last, data[:size]...), data[size:]
	}
}

// flush writes the queue to w and empties it.
func (q *outputQueue) flush(w io.Writer) (err error) {
	if len(*q) == 1 {
		_, err = w.Write((*q)[0])
	} else {
		buffers := append(net.Buffers(nil), *q...) // WriteTo consumes its slices
		_, err = buffers.WriteTo(w)
	}
	for _, chunk := range *q {
		chunks.Put((*[chunkSize]byte)(chunk[:chunkSize]))
	}
	clear(*q)
	*q = (*q)[:0]
	return err
}

// borrowBody returns an empty buffer for encoded records. The caller returns it to bodies after its last request.
func borrowBody() *message {
	body := bodies.Get().(*message)
	*body = (*body)[:0]
	return body
}
