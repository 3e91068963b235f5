package client_test

import (
	"errors"
	"testing"

	"github.com/perdure/perdure/client"
)

func TestParseProxy(t *testing.T) {
	t.Parallel()
	for _, want := range []client.Proxy{client.ProxyFallback, client.ProxyAlways, client.ProxyNever} {
		if got, err := client.ParseProxy(want.String()); got != want || err != nil {
			t.Errorf("%v: %v, %v", want, got, err)
		}
	}
	if _, err := client.ParseProxy("sometimes"); !errors.Is(err, client.ErrInvalidArgument) {
		t.Errorf("sometimes: %v", err)
	}
	if _, err := client.Connect(t.Context(), "127.0.0.1:1", client.WithProxy(9)); !errors.Is(err, client.ErrInvalidArgument) {
		t.Errorf("an unknown value: %v", err)
	}
}
