package importer

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/wholefile"
	"github.com/perdure/perdure/message"
)

// A session file has a JSON object on each line. The first line is a [sessionHead], each
// other line a [sessionLine]. The import appends to the file, so that it is complete even
// after the process was killed. Readers ignore a last line without a line end.
//
// Files of earlier and later versions of this package must stay readable, so names, order
// and meaning of the members do not change. TestSessionFormat pins the bytes.

// sessionVersion is the version of the session file, and of the way in which an input is
// cut into batches: the store recognises a batch by its number.
const sessionVersion = 1

// sessionHead says what is imported, and under which publisher session.
type sessionHead struct {
	Import   int    `json:"import"` // sessionVersion
	Cluster  string `json:"cluster"`
	Store    string `json:"store"`
	Endpoint string `json:"endpoint"`
	Format   string `json:"format"`
	Subject  string `json:"subject,omitempty"` // it moves the ends of batches
	// These bound a batch, so the same holds for them. The first run takes them from the limits of the store and its durables.
	MostMessages int       `json:"most_messages,omitempty"`
	MostBytes    int       `json:"most_bytes,omitempty"`
	Refusing     *refusing `json:"refusing,omitempty"`

	Session uint64 `json:"session"`
	Epoch   uint64 `json:"epoch"`
	StoreID uint64 `json:"store_id"`
	Before  uint64 `json:"before"` // batches that were published under earlier sessions
}

// headOf returns the head for an import to a target, without its publisher session. An import that has begun keeps its batches.
func (s *session) headOf(to *Target, o Options) sessionHead {
	h := sessionHead{Import: sessionVersion, Cluster: to.Cluster, Store: to.Store, Endpoint: to.Endpoint, Format: string(o.Format), Subject: o.Subject}
	h.MostMessages, h.MostBytes, h.Refusing = s.head.MostMessages, s.head.MostBytes, s.head.Refusing
	if !s.begun() {
		limits := cmp.Or(to.limits, &durableLimits{})
		all := boundFor(to.MessageLimit, to.ByteLimit).and(to.links).and(limits.all)
		h.MostMessages, h.MostBytes, h.Refusing = all.Messages, all.Bytes, limits.some
	}
	return h
}

// quarter returns how much of a limit one batch may use, or 0 if no batch is so large.
func quarter(limit, largest uint64) int {
	if limit >= 4*largest {
		return 0
	}
	return int(limit+3) / 4
}

// sessionLine says that a batch is about to be sent, or that one is confirmed.
type sessionLine struct {
	Sent      uint64 `json:"sent,omitempty"`     // number of the batch in the input, from 1 on
	Lines     int    `json:"lines,omitempty"`    // of the input up to the end of the batch
	Messages  int    `json:"messages,omitempty"` // of the batch
	Sum       string `json:"sha256,omitempty"`   // of the input up to the end of the batch
	Confirmed uint64 `json:"confirmed,omitempty"`

	// Release 0.3.0 and earlier ones write none of these.
	Lineage uint64 `json:"lineage,omitempty"` // of the store, when the batch was sent
	LastID  uint64 `json:"last_id,omitempty"` // of the confirmed batch
	Alias   uint64 `json:"alias,omitempty"`   // of a batch that was in flight at a fork, in place of LastID

	Put int `json:"put,omitempty"` // the last line whose puts into maps are done; Sum goes with it
}

// session is a session file and its content.
type session struct {
	name      string // "" if there is no file
	head      sessionHead
	marks     []sessionLine          // of batches that were sent, ascending
	receipts  []sessionLine          // of batches that were confirmed
	confirmed uint64                 // the highest
	stored    uint64                 // the last batch that the store has; confirmed, until the store has answered
	lost      map[uint64]sessionLine // the receipts of the batches that return through a recovery, by number
	put       sessionLine            // the last one with Put
	file      *os.File               // to append to; nil until open
	size      int64                  // of the complete lines
}

// readSession reads the session file of an earlier run. Without one it returns an empty
// session.
func readSession(name string) (*session, error) {
	s := &session{name: name}
	if name == "" {
		return s, nil
	}
	text, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return nil, fmt.Errorf("session file: %w", err)
	}
	lines := bufio.NewReader(bytes.NewReader(text))
	for n := 1; ; n++ {
		line, err := lines.ReadBytes('\n')
		if err == io.EOF {
			return s, nil
		}
		if err := s.read(n, line); err != nil {
			if n == 1 && s.head.isNewer(err) { // without the file, the import would publish its messages again
				return nil, s.unusable(err, "%s: it is not a session file of an import that this version can continue: %v; "+
					"upgrade this program, or to import everything again, give another file", name, err)
			}
			return nil, s.unusable(err, "%s:%d: it is not a session file of an import: %v; remove it, or give another", name, n, err)
		}
		s.size += int64(len(line))
	}
}

// isNewer reports whether a later version has written a head that was refused with err.
func (h *sessionHead) isNewer(err error) bool {
	return h.Import > sessionVersion || h.Import == sessionVersion && h.Session != 0 && strings.Contains(err.Error(), "unknown field")
}

func (s *session) read(n int, text []byte) error {
	if n == 1 {
		d := json.NewDecoder(bytes.NewReader(text))
		d.DisallowUnknownFields()
		if err := d.Decode(&s.head); err != nil {
			return err
		}
		if s.head.Import != sessionVersion || s.head.Session == 0 {
			return fmt.Errorf("it is of version %d, session %d; this is version %d", s.head.Import, s.head.Session, sessionVersion)
		}
		return nil
	}
	var line sessionLine
	if err := json.Unmarshal(text, &line); err != nil {
		return err
	}
	if line.Sent > 0 {
		s.marks = append(s.marks, line)
	}
	if line.Put > 0 {
		s.put = line
	}
	if line.Confirmed > 0 {
		s.receipts, s.confirmed = append(s.receipts, line), max(s.confirmed, line.Confirmed)
		s.stored = s.confirmed
	}
	return nil
}

// unusable returns the error of a session file that another run must not use.
func (s *session) unusable(cause error, format string, args ...any) error {
	e := refusal(invalidArgument, cause, format, args...)
	e.Session = true
	return e
}

// begun reports whether there is a publisher session to continue.
func (s *session) begun() bool { return s.head.Session != 0 }

// belongs refuses the session file of another import.
func (s *session) belongs(to *Target, o Options) error {
	was := s.head
	was.Session, was.Epoch, was.StoreID, was.Before = 0, 0, 0, 0
	was.Cluster = to.Cluster // the store may have moved since
	if !s.begun() || was == s.headOf(to, o) {
		return nil
	}
	if was.Subject != o.Subject {
		return s.unusable(nil, "%s is of an import with the subject %q, and not %q: remove it, or give another", s.name, was.Subject, o.Subject)
	}
	return s.unusable(nil, "%s is of an import of %s into store %s of cluster %s through %s: remove it, or give another",
		s.name, s.head.Format, s.head.Store, s.head.Cluster, s.head.Endpoint)
}

// same refuses an input that has changed before the end of a batch.
func (s *session) same(b *batch, input string) error {
	mark, known := s.mark(b.number)
	if !known || mark.Sum == b.sum {
		return nil
	}
	return refusal(invalidArgument, nil, "%s has changed: its first %d lines are imported, and differ from the present ones", input, mark.Lines)
}

// kept returns the number of the last batch, up to a limit, that the store has confirmed and still has.
func (s *session) kept(h client.History, limit uint64) uint64 {
	latest := message.MakeID(uint16(s.head.Epoch), message.MaxCounter) // stands for an id that the file lacks
	for _, r := range slices.Backward(s.receipts) {
		if r.Confirmed > limit || r.Alias != 0 {
			continue
		}
		sent, _ := s.mark(r.Confirmed)
		if lost, _ := h.Lost(sent.Lineage, cmp.Or(message.ID(r.LastID), latest)); !lost {
			return r.Confirmed
		}
	}
	return 0
}

// gone returns the error of an import that continues only with Options.Again. cause says that the servers have forgotten its
// publisher session, or is nil.
func (s *session) gone(cause error) error {
	stored, known := s.stored, "nothing is known to be stored"
	mark, _ := s.mark(stored)
	if stored > 0 {
		known = fmt.Sprintf("lines up to %d are stored", mark.Lines)
	}
	if stored >= s.confirmed {
		if last := s.last(); last.Lines > mark.Lines {
			known += fmt.Sprintf(", and lines up to %d may or may not be stored", last.Lines)
		}
		return refusal("SESSION_UNKNOWN", cause, "the servers have forgotten the publisher session of %s "+
			"(it was unused for an hour, or the store's content was replaced): %s", s.name, known)
	}
	confirmed, _ := s.mark(s.confirmed)
	lost := fmt.Sprintf("may have lost lines %d to %d", mark.Lines+1, confirmed.Lines)
	first := slices.IndexFunc(s.receipts, func(r sessionLine) bool { return r.Confirmed > stored })
	if from, to := s.receipts[first], s.receipts[len(s.receipts)-1]; from.LastID != 0 && to.LastID != 0 {
		sent, _ := s.mark(from.Confirmed)
		lost = fmt.Sprintf("has lost lines %d to %d, ids %v to %v", mark.Lines+1, confirmed.Lines,
			message.ID(from.LastID+1-uint64(sent.Messages)), message.ID(to.LastID))
	}
	recovery := "after a promotion, perdure cluster recover would store them too"
	if s.lost != nil {
		recovery = "this import and perdure cluster recover store them only once, but the servers have forgotten the publisher session"
	}
	return refusal("SESSION_UNKNOWN", cause, "store %s %s, which it had confirmed; %s: %s", s.head.Store, lost, recovery, known)
}

// client returns the publisher session to continue.
func (s *session) client() client.Session {
	return client.Session{ID: s.head.Session, Epoch: s.head.Epoch, Store: s.head.StoreID}
}

// mark returns the latest line about sending a batch.
func (s *session) mark(batch uint64) (sessionLine, bool) {
	for _, m := range slices.Backward(s.marks) {
		if m.Sent == batch {
			return m, true
		}
	}
	return sessionLine{}, false
}

// last returns the line about the last batch that may have been sent.
func (s *session) last() sessionLine {
	if n := len(s.marks); n > 0 {
		return s.marks[n-1]
	}
	return sessionLine{}
}

// open opens the file for appending. If the head has changed, it begins a new file.
func (s *session) open(head sessionHead) (err error) {
	if s.name == "" || head.Session == 0 {
		return nil // an endpoint that confirms nothing has no publisher session
	}
	if !s.begun() || s.head != head || s.stored < s.confirmed {
		if err := s.begin(head); err != nil {
			return sessionFailed(err)
		}
	}
	if s.file, err = os.OpenFile(s.name, os.O_WRONLY, 0); err == nil {
		if err = s.file.Truncate(s.size); err == nil {
			_, err = s.file.Seek(s.size, io.SeekStart)
		}
	}
	return sessionFailed(err)
}

// begin writes a new file, which keeps the lines about the batches that the store has.
func (s *session) begin(head sessionHead) error {
	s.marks = slices.DeleteFunc(s.marks, func(m sessionLine) bool { return m.Sent > s.stored })
	s.receipts = slices.DeleteFunc(s.receipts, func(r sessionLine) bool { return r.Confirmed > s.stored })
	var text bytes.Buffer
	lines := json.NewEncoder(&text)
	err := lines.Encode(head)
	for _, line := range slices.Concat(s.marks, s.receipts) {
		err = errors.Join(err, lines.Encode(line))
	}
	if err != nil {
		return err
	}
	s.head, s.confirmed, s.size = head, min(s.confirmed, s.stored), int64(text.Len())
	return wholefile.Replace(s.name, text.Bytes(), 0o600)
}

func sessionFailed(err error) error {
	if err != nil {
		err = fmt.Errorf("session file, without which the import could not continue after a failure: %w", err)
	}
	return err
}

// append writes a line. Two goroutines may call it at once.
func (s *session) append(line any) error {
	if s.file == nil {
		return nil
	}
	text, err := json.Marshal(line)
	if err == nil {
		_, err = s.file.Write(append(text, '\n'))
	}
	return sessionFailed(err)
}

func (s *session) close() {
	if s.file != nil {
		_ = s.file.Close()
		s.file = nil
	}
}

// remove removes the file, because everything is confirmed or nothing was published.
func (s *session) remove() error {
	if s.file == nil {
		return nil
	}
	s.close()
	return sessionFailed(os.Remove(s.name))
}
