package store

import (
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

var update = flag.Bool("update", false, "rewrite testdata/kinds.golden")

// kindBodies follow the kind of a command. They name store 1 or durable 10, as protobuf or as a fixed command.
var kindBodies = []struct {
	name  string
	bytes []byte
}{
	{"nothing", nil},
	{"zero", []byte{0}},
	{"field 1 is 1", []byte{8, 1}},
	{"field 1 is 10", []byte{8, 10}},
	{"begins with 1", append(binary.LittleEndian.AppendUint64(nil, 1), make([]byte, 20)...)},
	{"begins with 10", append(binary.LittleEndian.AppendUint64(nil, 10), make([]byte, 8)...)},
}

// answersTo describes what a command does at level 0, at level 1, and if its store is sealed. It returns
// nothing if the command stops the replica.
func answersTo(t *testing.T, command []byte) (answers []string) {
	before := [][]byte{AppendRaise(nil, 1), AppendSeal(nil, 1, 2)}
	for n := range len(before) + 1 {
		r := newRig(t)
		r.deploy(&statepb.Store{}, standard(10, "audit"))
		for _, c := range before[:n] {
			r.want(OK, c)
		}
		hash := r.m.Hash()
		out, err := r.m.Apply(r.index+1, r.term, r.now, [][]byte{AppendOpenSession(nil, 1, 0, 0), command}, []uint32{0, 100}, nil)
		if err != nil {
			want := fmt.Sprintf("store: unknown kind of command: command 1 of entry %d is of kind %d", r.index+1, command[0])
			if !errors.Is(err, ErrUnknownCommand) || err.Error() != want || len(out) > 0 || r.m.Hash() != hash || r.m.Applied() != r.index {
				t.Errorf("%x: %v, with %d results; the state has changed: %v", command, err, len(out), r.m.Hash() != hash)
			}
			continue
		}
		answers = append(answers, fmt.Sprintf("%v %q extended=%v %016x", out[1].Code, out[1].Detail, r.m.ExtendedDurables(), r.m.Hash()))
	}
	return answers
}

// Commands stay in logs for ever. A new kind adds lines to the golden file; no line of it may change.
// Every kind that the file lacks stops the replica before its entry.
func TestEveryKindKeepsItsAnswers(t *testing.T) {
	var got strings.Builder
	for kind := range 256 {
		for _, body := range kindBodies {
			command := append([]byte{byte(kind)}, body.bytes...)
			text := strings.Join(strings.Fields(Command(command)), " ") // protobuf varies its spaces
			if answers := answersTo(t, command); len(answers) > 0 {
				fmt.Fprintf(&got, "%d, %s: %s | %s\n", kind, body.name, text, strings.Join(answers, " | "))
			} else if want := fmt.Sprintf("command of kind %d, %d bytes", kind, len(command)); text != want {
				t.Errorf("an unknown command is described as %q, want %q", text, want)
			}
		}
	}
	const file = "testdata/kinds.golden"
	if *update {
		if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(want)) {
		if !strings.Contains("\n"+got.String(), "\n"+line) {
			t.Errorf("this answer has changed: %s", line)
		}
	}
	if got.String() != string(want) {
		t.Errorf("the answers differ from %s; if you have added a kind, run this test with -update", file)
	}
}
