package service

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/perdure/perdure/message"
)

const (
	// A key is stuck if its first message was delivered, and others have waited for it for
	// stuckAfter. If longLine wait, longLineAfter is enough. Times are in nanoseconds.
	stuckAfter    = 300e9
	longLine      = 10_000
	longLineAfter = 5e9
	// mostWaits bounds the keys that one call of Stuck looks at.
	mostWaits = 10_000

	// MaxKeyName is how many bytes of a stuck key are shown.
	MaxKeyName = 64
)

// Stuck describes the stuck keys of a durable. It is the zero value if all is well.
type Stuck struct {
	Keys uint64 // how many, at most mostWaits
	Full bool   // so many keys are unfinished that the durable takes no further ones

	// Of the key that has been stuck longest:
	Key     string     // printable
	First   message.ID // its first message
	Waiting uint64     // messages behind that; some may have expired
	For     int64      // nanoseconds
}

// Stuck finds the stuck keys of a durable with an order of keys. Only the leader knows them.
func (s *Core) Stuck(durable uint64) (x Stuck) {
	t := s.durables[durable]
	if t == nil || !t.ordered {
		return x
	}
	d, ok := s.Machine.Durable(durable)
	if !ok || d.Paused() {
		return x
	}
	x.Full = t.d.KeysFull()
	looked := 0
	for w := range t.d.Waits {
		age := s.now - w.Since
		if looked++; looked > mostWaits || age < longLineAfter {
			break
		}
		if w.First == 0 {
			continue
		}
		waiting := min(w.Messages, d.Pending().Len()-1)
		if waiting == 0 || age < stuckAfter && waiting < longLine {
			continue
		}
		if failed, _ := d.Counts(w.First); failed == 0 && !t.d.Claimed(w.First) {
			continue // it only waits for a subscriber
		}
		if x.Keys++; x.Keys == 1 {
			x.Key, x.First, x.Waiting, x.For = keyName(w.Name), w.First, waiting, age
		}
	}
	return x
}

// keyName shortens a key, and quotes it unless it is plain text.
func keyName(key string) string {
	more := ""
	if len(key) > MaxKeyName {
		n := MaxKeyName
		for n > MaxKeyName-utf8.UTFMax && !utf8.RuneStart(key[n]) {
			n--
		}
		key, more = key[:n], "..."
	}
	if !utf8.ValidString(key) || strings.ContainsFunc(key, func(r rune) bool { return r == ' ' || r == '"' || !unicode.IsPrint(r) }) {
		key = strconv.Quote(key)
	}
	return key + more
}
