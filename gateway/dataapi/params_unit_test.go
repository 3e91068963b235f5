package dataapi

import (
	"testing"
	"time"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
)

func TestTimeToLiveHasTheUnitsOfOtherDurations(t *testing.T) {
	m := must(httpjson.ParseMessage([]byte(`{"ttl":"1d"}`))).(*message.Message)
	if m.TTL != 24*time.Hour {
		t.Errorf("1d is %v", m.TTL)
	}
}
