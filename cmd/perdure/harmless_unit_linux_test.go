package main

import (
	"testing"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// A buffer may cut a character in two.
func TestTerminalGetsWholeCharacters(t *testing.T) {
	t.Parallel()
	m := openTerminal(t)
	p, _ := cli.NewProgram(nil, nil, m.program, m.program, nil)
	for _, b := range []byte("ü🦊\u009b\x9b.") {
		if _, err := p.Stdout.Write([]byte{b}); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := m.await("."), `ü🦊\u009b\x9b`; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
