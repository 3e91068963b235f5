//go:build integration

package httpapi

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
)

// curl prints answers to a terminal.
func TestAnswersActOnNoTerminal(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testAnswersActOnNoTerminal)
}

func testAnswersActOnNoTerminal(t *testing.T) {
	const messages, body = "/endpoints/orders/messages", "a\x1b[31mb\u009b2Jc\u202ed"
	_, v := single(t, shop(1))
	v.Do("POST "+messages, object{"messages": []object{{"body": body}}})
	if text := v.Do("GET "+messages, nil).Text; !strings.Contains(text, `a\u001b[31mb\u009b2Jc\u202ed`) {
		t.Errorf("%q", text)
	}
}
