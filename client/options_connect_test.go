package client

import (
	"errors"
	"testing"

	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/lean"
)

func TestChoiceOfTransport(t *testing.T) {
	for _, row := range []struct {
		variable, address string
		options           []Option
		lean              bool
	}{
		{"", "localhost:7400", nil, true},
		{"false", "[::1]:7400", nil, true},
		{"true", "localhost:7400", nil, false},
		{"false", "localhost:7400", []Option{WithoutLeanTransport()}, false},
		{"", "[fe80::1%25eth0]:7400", nil, false},
	} {
		t.Setenv(route.NoLeanVariable, row.variable)
		cfg := &clientConfig{Config: route.Config{ConnectTimeout: connectTimeout}}
		for _, o := range row.options {
			o.applyClient(cfg)
		}
		invalid := cfg.validate()
		c, err := route.New(&cfg.Config, "").Conn(row.address) // it never connects
		if err = errors.Join(invalid, err); err != nil {
			t.Fatal(err)
		}
		if _, isLean := c.First().(*lean.Client); isLean != row.lean || c.Close() != nil {
			t.Errorf("%+v: the transport is %T", row, c.First())
		}
	}
	t.Setenv(route.NoLeanVariable, "perhaps")
	if err := (&clientConfig{Config: route.Config{ConnectTimeout: connectTimeout}}).validate(); !errors.Is(err, ErrInvalidArgument) {
		t.Errorf("with a wrong value: %v", err)
	}
}
