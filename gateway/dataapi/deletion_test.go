//go:build integration

package dataapi

import (
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testnet"
)

func TestRequestsDeleteNoMessagesUnasked(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRequestsDeleteNoMessagesUnasked)
}

func testRequestsDeleteNoMessagesUnasked(t *testing.T) {
	_, v := ownShop(t)
	v.Do("PUT "+work, `{"kind": "shared"}`)
	postFields(v, object{"n": "a"}, object{"n": "b"})
	v.Ask("PATCH "+work, `{"rules": {"message_ttl": "1h"}}`).Refused(409, "WOULD_DELETE", "up to 2 messages")
	v.Do("PATCH "+work, `{"rules": {"message_ttl": "1h"}, "allow_delete": true}`).Has("pending", "2")

	v.Do("POST "+work+"/receive", `{"lease": "10s"}`)
	v.Ask("DELETE "+work, nil).Refused(409, "ALREADY_SUBSCRIBED", "leased")
	time.Sleep(11 * time.Second)
	v.Do("DELETE "+work, nil)
}
