package sidelog

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"regexp"
	"time"
)

const (
	linkKeySizeMax = 2048
	linkExpiresMax = 9_999_999_999
)

var (
	linkSecretPattern = regexp.MustCompile(`^[!#-&(-~]{32,}$`)
	linkLogPattern    = regexp.MustCompile(`^[\w-][\w.-]{0,199}$`)
)

// LinkOptions are the options of SignLink.
type LinkOptions struct {
	// Secret is a secret from the server's --link-secret-file, without the log names that follow it there.
	Secret string
	// ValidFor is how long the link is valid. The default is one hour.
	ValidFor time.Duration
	// ExpiresAt is when the link expires, instead of ValidFor.
	ExpiresAt time.Time
	// Stream makes the link read the stream /v1/stream/LOG/KEY instead of plain records.
	Stream bool
}

// SignLink returns a path with which anyone can read one key on the server's --link-listen port until the link
// expires. The expiry is rounded up to a whole second. SignLink needs no connection to a server.
func SignLink(log, key string, options LinkOptions) (string, error) {
	expiresAt := options.ExpiresAt
	if expiresAt.IsZero() {
		expiresAt = time.Now().Add(cmp.Or(options.ValidFor, time.Hour))
	}
	expires := expiresAt.Add(time.Second - 1).Unix()
	switch {
	case !linkSecretPattern.MatchString(options.Secret):
		return "", permanent(InvalidArgument, "Secret must be at least 32 ASCII characters without spaces or "+
			"quotes: the first word of a line in the secret file")
	case !linkLogPattern.MatchString(log):
		return "", permanent(InvalidArgument,
			"log must be 1 to 200 of A-Z a-z 0-9 . _ - without a leading dot, not %q", log)
	case len(key) == 0 || len(key) > linkKeySizeMax:
		return "", permanent(InvalidArgument,
			"the key of a link must have 1 to %d bytes, not %d", linkKeySizeMax, len(key))
	case options.ValidFor != 0 && !options.ExpiresAt.IsZero():
		return "", permanent(InvalidArgument, "ValidFor cannot be combined with ExpiresAt")
	case options.ValidFor != 0 && options.ValidFor < time.Millisecond:
		return "", permanent(InvalidArgument, "ValidFor must be at least 1ms, not %v", options.ValidFor)
	case expires < 0 || expires > linkExpiresMax:
		return "", permanent(InvalidArgument, "a link must expire between the years 1970 and 2286")
	}
	mode := "records"
	if options.Stream {
		mode = "stream"
	}
	encode := base64.RawURLEncoding.EncodeToString
	path := fmt.Sprintf("/v1/link/%s/%s/%s/%d", mode, log, encode([]byte(key)), expires)
	mac := hmac.New(sha256.New, []byte(options.Secret))
	mac.Write([]byte(path))
	return path + "/" + encode(mac.Sum(nil)), nil
}
