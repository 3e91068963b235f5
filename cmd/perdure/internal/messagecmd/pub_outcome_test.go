package messagecmd

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func TestTally(t *testing.T) {
	ok := client.Receipt{Confirmed: true, Store: "s", ID: 7}
	lost := errors.Join(client.ErrOutcomeUnknown, errors.New("silence"))
	tl := &tally{}
	for i, err := range []error{nil, nil, lost, lost, client.ErrStoreFull, nil} {
		line := i + 1
		if i > 0 {
			line++ // line 2 was blank
		}
		tl.count(cli.LineRange{First: line, Last: line}, 1, ok, err)
	}
	in := &pubInput{name: "my file", lines: strings.NewReader(""), jsonl: true, flags: " --timeout 5s"}
	g := in.progress("default", tl)
	if g.Published != 5 || g.Confirmed != 3 || g.Unknown != 2 || g.Next != 4 || fmt.Sprint(g.UnknownLines) != "[4 to 5]" {
		t.Errorf("%+v", g)
	}
	var text strings.Builder
	g.Print(&text, false)
	want := `  published 5 messages, confirmed 3: lines 1 to 3, 7
  unknown whether stored: lines 4 to 5
  not stored: line 6
  continue with: sed '1,3d;7,7d' FILE | perdure pub default --jsonl - --timeout 5s
  that omits the later ones that are published: line 7
  messages with an unknown outcome may then be stored twice: another run is another publisher
`
	if text.String() != want {
		t.Errorf("says\n%s, want\n%s", text.String(), want)
	}
	bodies := &pubInput{bodies: []string{"one", "two words", "it's", "", "five", "six", "seven"}}
	if got, want := bodies.progress("e", tl).Continue, `perdure pub e '' five six`; got != want {
		t.Errorf("says %s, want %s", got, want)
	}
	bodies.bodies[3], bodies.bodies = "it's", bodies.bodies[:4]
	if got, want := bodies.progress("an endpoint", tl).Continue, `perdure pub 'an endpoint' 'it'\''s'`; got != want {
		t.Errorf("says %s, want %s", got, want)
	}
}

func TestCommandToContinueKeepsTheLogin(t *testing.T) {
	cmd := &cobra.Command{}
	cli.ConnectionFlags(cmd)
	cmd.Flags().String("jsonl", "", "")
	if err := cmd.ParseFlags([]string{"--user", "ada", "--password-file", "my secret", "--jsonl", "in"}); err != nil {
		t.Fatal(err)
	}
	if got, want := sameFlags(cmd, "jsonl"), " --password-file 'my secret' --user ada"; got != want {
		t.Errorf("the flags are %q, want %q", got, want)
	}
}
