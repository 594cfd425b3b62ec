package sidelog

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

func isTraceHeader(header Header) bool {
	name := strings.Map(lowerASCII, header.Name)
	switch name {
	case "traceparent", "tracestate", "baggage", "b3",
		"uber-trace-id", "x-amzn-trace-id", "x-cloud-trace-context", "sentry-trace":
		return true
	}
	if header.Name == "sidelog-task-nonce" {
		return true
	}
	return strings.HasPrefix(name, "x-b3-") || strings.HasPrefix(name, "x-datadog-")
}

func lowerASCII(r rune) rune {
	if 'A' <= r && r <= 'Z' {
		return r + 'a' - 'A'
	}
	return r
}

// fingerprintField returns the fingerprint that the server would compute if the record had no trace headers,
// which differ between retries. It returns nil if the server's default applies. The record must be valid.
func fingerprintField(record Record, o appendOptions) message {
	const tlvOfAppendOnce, tlvOfSchedule = 4, 8
	if o.key == nil || !slices.ContainsFunc(record.Headers, isTraceHeader) {
		return nil
	}
	record.Headers = slices.DeleteFunc(slices.Clone(record.Headers), isTraceHeader)
	body, _ := record.encode()
	hash, kind := sha256.New(), uint16(tlvOfAppendOnce)
	if o.due != nil {
		due := &reader{rest: o.due}
		fmt.Fprintf(hash, "%d %d ", due.u8(), due.u64())
		kind = tlvOfSchedule
	}
	hash.Write(body)
	return critical(kind, hash.Sum(nil)[:16])
}
