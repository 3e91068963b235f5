//go:build integration

package dataapi

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
)

// Neither the API nor the Go client retries the refusal, or takes it for that of an earlier version.
func TestCostlyMatcherIsRefused(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCostlyMatcherIsRefused)
}

func testCostlyMatcherIsRefused(t *testing.T) {
	n, v := single(t)
	matcher := `{"kind":"sale"`
	for i := range 63 {
		matcher += fmt.Sprintf(`,"f%d":{"not":{"like":"%sx"}}`, i, strings.Repeat("*.", 15))
	}
	matcher += "}"
	const advice = "use fewer members and operators"
	for i := range 8 {
		v.Do(fmt.Sprint("PUT ", orders, "/durables/d", i), object{"matcher": matcher})
	}
	v.Ask("PUT "+orders+"/durables/more", object{"matcher": matcher}).Refused(http.StatusBadRequest, "INVALID_ARGUMENT", advice)
	_, err := n.Connect().Subscribe(t.Context(), "orders", client.Durable("more"), client.Match(matcher))
	if !errors.Is(err, client.ErrInvalidArgument) || !strings.Contains(err.Error(), advice) {
		t.Errorf("a subscriber gets %v", err)
	}
}
