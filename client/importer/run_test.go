//go:build integration

package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/perduretest"
)

// rig is a server with a store that confirms, and one that does not.
type rig struct {
	client *client.Client
	dir    string
}

func newRig(t *testing.T) *rig {
	t.Helper()
	cluster := perduretest.Start(t, perduretest.MemoryNetwork(), perduretest.Realm(`
realm: test
clusters:
  - name: main
    durability: async
    services: [{name: main-1, server: s1}]
    stores:
      - {name: flights, durables: [{name: all, type: standard}]}
      - {name: loose, publisher_mode: noconfirm}
endpoints:
  - {name: flights, store: flights, default_durable: all}
  - {name: loose, store: loose}
`))
	return &rig{client: cluster.Connect(t), dir: t.TempDir()}
}

// run imports a text into a store as the file flights.jsonl.
func (r *rig) run(t *testing.T, store, text string, o Options) (*Report, error) {
	t.Helper()
	to, err := Find(t.Context(), r.client, "main", store)
	if err != nil {
		t.Fatal(err)
	}
	i, err := Open(write(t, r.dir, "flights.jsonl", text), o)
	if err != nil {
		t.Fatal(err)
	}
	report, err := i.Run(t.Context(), r.client, to)
	if err := i.Close(); err != nil {
		t.Error(err)
	}
	return report, err
}

// hasSession reports whether the session file exists.
func (r *rig) hasSession(t *testing.T) bool {
	t.Helper()
	_, err := os.Stat(r.dir + "/flights.jsonl.import")
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	return err == nil
}

// want receives n messages that are numbered from 0 on, each stored once.
func (r *rig) want(t *testing.T, n int) {
	t.Helper()
	s, err := r.client.Subscribe(t.Context(), "flights")
	if err != nil {
		t.Fatal(err)
	}
	for i := range n {
		d, err := s.Receive(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		m, err := d.Message()
		if err != nil {
			t.Fatal(err)
		}
		if v, _ := m.Get("n"); v.String() != fmt.Sprint(i) || int(d.ID()) != i+1 {
			t.Fatalf("message %d has id %v and is %s", i, d.ID(), m.AppendTyped(nil))
		}
		if err := d.Ack(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRunContinues(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRunContinues)
}

func testRunContinues(t *testing.T) {
	r := newRig(t)
	text := numbered(1000, false)
	wrong := text[:strings.Index(text, `{"fields":{"n":900}`)] + "{\"wrong\":1}\n"
	report, err := r.run(t, "flights", wrong, Options{})
	if !errors.Is(err, client.ErrInvalidArgument) || !strings.Contains(err.Error(), "flights.jsonl:901:2: ") {
		t.Fatal(err)
	}
	if report.Published == 0 || report.Published >= 900 || report.Skipped != 0 || !report.Resumable || !r.hasSession(t) {
		t.Errorf("%+v", report)
	}
	stored := report.Published
	if report, err := r.run(t, "flights", text[:5000], Options{}); err == nil || report.Published > 0 || !report.Resumable {
		t.Errorf("a shorter input: %+v, %v", report, err)
	}

	next, lines := stored+1, 0
	report, err = r.run(t, "flights", text, Options{OnOutcome: func(o Outcome) {
		if o.Err != nil || o.First != next || o.Last-o.First+1 != o.Messages || int(o.Receipt.ID) != next {
			t.Errorf("%+v, want one from line %d on", o, next)
		}
		next, lines = o.Last+1, lines+o.Messages
	}})
	if err != nil || lines != 1000-stored || *report != (Report{Published: 1000 - stored, Skipped: stored, SkippedLine: stored}) || r.hasSession(t) {
		t.Errorf("%+v, %v, outcomes of %d lines", report, err, lines)
	}
	r.want(t, 1000)
}

func TestRunWithoutItsSession(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRunWithoutItsSession)
}

func testRunWithoutItsSession(t *testing.T) {
	r := newRig(t)
	text := numbered(1000, false)
	if _, err := r.run(t, "flights", text+"x\n", Options{}); err == nil {
		t.Fatal("a wrong line was imported")
	}
	session, err := os.ReadFile(r.dir + "/flights.jsonl.import")
	if err != nil {
		t.Fatal(err)
	}
	// The session becomes one that never existed.
	write(t, r.dir, "flights.jsonl.import", string(bytes.Replace(session, []byte(`"session":`), []byte(`"session":77`), 1)))
	report, err := r.run(t, "flights", text, Options{})
	if report != nil || !errors.Is(err, client.ErrSessionUnknown) || !strings.Contains(err.Error(), "are stored") {
		t.Errorf("%+v, %v", report, err)
	}
	if report, err = r.run(t, "flights", text, Options{Again: true}); err != nil || report.Skipped == 0 {
		t.Errorf("%+v, %v", report, err)
	}
	r.want(t, 1000)
}

func TestRunInterrupted(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRunInterrupted)
}

func testRunInterrupted(t *testing.T) {
	r := newRig(t)
	to, err := Find(t.Context(), r.client, "main", "flights")
	if err != nil {
		t.Fatal(err)
	}
	input, w := io.Pipe()
	defer w.Close()
	go func() { _, _ = io.WriteString(w, numbered(1000, false)) }() // the end of the test may interrupt it
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	session := r.dir + "/session"
	i, err := New("stdin", input, Options{Session: session, OnOutcome: func(Outcome) { interrupt() }})
	if err != nil {
		t.Fatal(err)
	}
	defer i.Close()
	report, err := i.Run(ctx, r.client, to)
	if !errors.Is(err, context.Canceled) || report == nil || report.Published == 0 || !report.Resumable {
		t.Errorf("%+v, %v", report, err)
	}
	i, err = New("stdin", strings.NewReader(numbered(1000, false)), Options{Session: session})
	if err != nil {
		t.Fatal(err)
	}
	defer i.Close()
	if report, err = i.Run(t.Context(), r.client, to); err != nil || report.Skipped == 0 || report.Skipped+report.Published != 1000 {
		t.Errorf("%+v, %v", report, err)
	}
	r.want(t, 1000)
}

// An import that published nothing, or without confirmations, leaves no session file.
func TestRunLeavesNoSession(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRunLeavesNoSession)
}

func testRunLeavesNoSession(t *testing.T) {
	r := newRig(t)
	if report, err := r.run(t, "flights", "x\n", Options{}); err == nil || report.Resumable || r.hasSession(t) {
		t.Errorf("%+v, %v", report, err)
	}
	if report, err := r.run(t, "loose", numbered(5, false), Options{}); err != nil || *report != (Report{Published: 5}) || r.hasSession(t) {
		t.Errorf("%+v, %v", report, err)
	}
}

func TestRunReportsAFailedRead(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newRig(t)
		to, err := Find(t.Context(), r.client, "main", "flights")
		if err != nil {
			t.Fatal(err)
		}
		broken := errors.New("the disk has failed")
		i, err := New("stdin", io.MultiReader(strings.NewReader(numbered(1000, false)), iotest.ErrReader(broken)), Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer i.Close()
		if report, err := i.Run(t.Context(), r.client, to); !errors.Is(err, broken) || !strings.Contains(err.Error(), "stdin: ") {
			t.Errorf("%+v, %v", report, err)
		}
	})
}
