package importer

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perdure/perdure/message/portable"
)

// sessionFile is a session file of the import of numbered(1000, true) into store flights.
// Users have such files, so neither the bytes nor the batches may change.
const sessionFile = `{"import":1,"cluster":"main","store":"flights","endpoint":"arrivals","format":"csv","session":7,"epoch":2,"store_id":3,"before":0}
{"sent":1,"lines":591,"messages":295,"sha256":"5c6a04d38a077f21b6394cacd49878772e0ee96f4e9d4b7a1c4665f98bd4b6f1"}
{"sent":2,"lines":1181,"messages":295,"sha256":"1403ec87c33d623a55ef7b159d9489b8d1ed28a245010b995af56a44146ee152"}
{"confirmed":1}
`

var flights = &Target{Cluster: "main", Store: "flights", Endpoint: "arrivals", MaxMessageSize: 1 << 20}

// numbered returns n messages as JSON Lines or CSV, each more than 200 bytes long.
func numbered(n int, csv bool) string {
	var b strings.Builder
	fill := strings.Repeat("x", 200)
	if csv {
		b.WriteString("n:int64,_body\n")
	}
	for i := range n {
		if csv {
			fmt.Fprintf(&b, "%d,\"%s\n\"\n", i, fill)
		} else {
			fmt.Fprintf(&b, "{\"fields\":{\"n\":%d},\"body\":\"%s\"}\n", i, fill)
		}
	}
	return b.String()
}

// write writes a file into a directory of the test, and returns its name.
func write(t *testing.T, dir, name, text string) string {
	t.Helper()
	name = filepath.Join(dir, name)
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestSessionFormat(t *testing.T) {
	name := filepath.Join(t.TempDir(), "session")
	s, err := readSession(name)
	if err != nil || s.begun() {
		t.Fatal(s, err)
	}
	head := new(session).headOf(flights, Options{Format: portable.CSV})
	head.Session, head.Epoch, head.StoreID = 7, 2, 3
	if err := s.open(head); err != nil {
		t.Fatal(err)
	}
	in := newBatcher("flights.csv", strings.NewReader(numbered(1000, true)), Options{Format: portable.CSV})
	for range 2 {
		b := in.next()
		if err := s.append(sessionLine{Sent: b.number, Lines: b.last, Messages: len(b.messages), Sum: b.sum}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.append(sessionLine{Confirmed: 1}); err != nil {
		t.Fatal(err)
	}
	s.close()
	if text, err := os.ReadFile(name); err != nil || string(text) != sessionFile {
		t.Errorf("the file is\n%s%v, want\n%s", text, err, sessionFile)
	}
}

func TestSessionContinues(t *testing.T) {
	// The process was killed while it wrote the last line.
	name := write(t, t.TempDir(), "session", sessionFile+`{"sent":3,"li`)
	s, err := readSession(name)
	if err != nil {
		t.Fatal(err)
	}
	if got := s.client(); got.ID != 7 || got.Epoch != 2 || got.Store != 3 || s.confirmed != 1 || s.last().Sent != 2 {
		t.Errorf("session %+v, %d confirmed, last %+v", got, s.confirmed, s.last())
	}
	if err := s.belongs(flights, Options{Format: portable.CSV}); err != nil {
		t.Error(err)
	}
	if err := s.belongs(flights, Options{Format: portable.CSV, Subject: "n.{n}"}); err == nil {
		t.Error("the import continues with a subject, which changes its batches")
	}
	if err := s.open(s.head); err != nil {
		t.Fatal(err)
	}
	if err := s.append(sessionLine{Confirmed: 2}); err != nil {
		t.Fatal(err)
	}
	s.close()
	if text, err := os.ReadFile(name); err != nil || string(text) != sessionFile+"{\"confirmed\":2}\n" {
		t.Errorf("the file is\n%s%v", text, err)
	}

	// Another publisher session keeps what is confirmed.
	if s, err = readSession(name); err != nil {
		t.Fatal(err)
	}
	head := s.head
	head.Session, head.Before = 8, s.confirmed
	if err := s.open(head); err != nil {
		t.Fatal(err)
	}
	s.close()
	if s, err = readSession(name); err != nil || s.head != head || s.confirmed != 2 || s.last().Lines != 1181 {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestSessionOfAnotherImport(t *testing.T) {
	s, err := readSession(write(t, t.TempDir(), "session", sessionFile))
	if err != nil {
		t.Fatal(err)
	}
	other := *flights
	other.Cluster = "second"
	if err := s.belongs(&other, Options{Format: portable.CSV}); err != nil {
		t.Errorf("after a move of the store: %v", err)
	}
	other.Store = "orders"
	for _, err := range []error{s.belongs(&other, Options{Format: portable.CSV}), s.belongs(flights, Options{Format: portable.JSONLines})} {
		if e, ok := err.(*Error); !ok || !e.Session || !strings.Contains(e.Message, "is of an import of csv into store flights") {
			t.Error(err)
		}
	}
	for _, text := range []string{"n:int64\n", "{}\n", strings.Replace(sessionFile, `"import":1`, `"import":2`, 1), sessionFile + "x\n"} {
		_, err := readSession(write(t, t.TempDir(), "session", text))
		if e, ok := err.(*Error); !ok || !e.Session || !strings.Contains(e.Message, "it is not a session file of an import") {
			t.Errorf("%q: %v", text, err)
		}
	}
}
