package sidelog_test

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"sidelog"
)

func TestSignLinkMatchesTheVectors(t *testing.T) {
	var vectors []struct {
		Secret, Mode, Log, KeyHex, Link string
		Expires                         int64
	}
	content, _ := os.ReadFile("../../test/http/links/vectors.json")
	if err := json.Unmarshal(content, &vectors); err != nil {
		t.Fatal(err)
	}
	for _, v := range vectors {
		key, _ := hex.DecodeString(v.KeyHex)
		options := sidelog.LinkOptions{Secret: v.Secret, ExpiresAt: time.Unix(v.Expires, 0), Stream: v.Mode == "stream"}
		if link, err := sidelog.SignLink(v.Log, string(key), options); link != v.Link {
			t.Errorf("got %q and %v, want %q", link, err, v.Link)
		}
	}
}

func TestALinkIsValidForAnHourByDefault(t *testing.T) {
	before := time.Now().Unix()
	link, _ := sidelog.SignLink("chat", "7", sidelog.LinkOptions{Secret: strings.Repeat("s", 32)})
	expires, _ := strconv.ParseInt(strings.Split(link, "/")[6], 10, 64)
	if expires < before+3600 || expires > time.Now().Unix()+3601 {
		t.Errorf("%s was signed at %d", link, before)
	}
}

func TestSignLinkRejectsBadArgumentsWithoutQuotingTheSecret(t *testing.T) {
	secret := strings.Repeat("s", 32)
	rejects := func(log, key string, options sidelog.LinkOptions) {
		t.Helper()
		if _, err := sidelog.SignLink(log, key, options); err == nil || strings.Contains(err.Error(), secret) {
			t.Errorf("got %v", err)
		}
	}
	rejects("a/b", "7", sidelog.LinkOptions{Secret: secret})
	rejects("chat", "", sidelog.LinkOptions{Secret: secret})
	rejects("chat", "7", sidelog.LinkOptions{Secret: secret + " chat"})
	rejects("chat", "7", sidelog.LinkOptions{Secret: secret, ValidFor: 3600})
	rejects("chat", "7", sidelog.LinkOptions{Secret: secret, ValidFor: time.Hour, ExpiresAt: time.Now()})
	rejects("chat", "7", sidelog.LinkOptions{Secret: secret, ExpiresAt: time.Unix(time.Now().UnixMilli(), 0)})
}
