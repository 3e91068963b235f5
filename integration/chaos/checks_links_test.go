package chaos

import (
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/message"
)

// stock returns the messages of a text such as "a1 b1 | a2". A letter names a source, and a number one of its messages.
// The bar begins a new epoch.
func stock(text string, sources map[byte]string) (list []stored) {
	next := message.MakeID(0, 1)
	for word := range strings.FieldsSeq(text) {
		if word == "|" {
			next = message.MakeID(1, 1)
			continue
		}
		kind := map[bool]string{false: "goes", true: "stays"}[word[1] == '0']
		list = append(list, stored{id: next, body: sources[word[0]] + " " + kind + " p#" + word[1:]})
		next++
	}
	return list
}

// Store a has confirmed a0, which stays, then a1 and a2. It confirms a3 after the backup has begun. Store b is the relay.
func TestChecksOfLinks(t *testing.T) {
	type contents struct{ a, b, c string }
	whole := contents{"a0 a1 a2 a3", "a1 a2 a3", "a1 a2 a3"}
	audits := func(realm contents, backups ...contents) func(*scene) {
		return func(s *scene) {
			n := newNetwork(s.run, "a", "b", "c")
			var began time.Time
			for i, what := range []string{"a stays", "a goes", "a goes", "a goes"} {
				sleep(s.ctx, time.Second)
				began = time.Now()
				_ = n.ledgers[0].end(n.ledgers[0].beginAs("p", i, what), message.ID(i+1), nil) // returns nil
			}
			sources, before := map[byte]string{'a': "a", 'x': "x"}, began.Add(time.Second)
			for i, c := range append([]contents{realm}, backups...) {
				lists := map[string][]stored{"a": stock(c.a, sources), "b": stock(c.b, sources), "c": stock(c.c, sources)}
				n.judge(&audit{run: s.run, before: before, restored: i > 0}, lists)
				before = began
			}
		}
	}
	playScenes(t, []script{
		{"all arrive", "", audits(whole)},
		{"one is lost", crossesOnce, audits(contents{whole.a, whole.b, "a1 a3"})},
		{"the last one is lost", crossesOnce, audits(contents{whole.a, "a1 a2", whole.c})},
		{"one arrives twice", crossesOnce, audits(contents{whole.a, whole.b, "a1 a2 a2 a3"})},
		{"one overtakes", crossesOnce, audits(contents{whole.a, "a1 a3 a2", whole.c})},
		{"one does not stay", crossesOnce, audits(contents{whole.a, "a0 a1 a2 a3", whole.c})},
		{"one returns", storedOnce, audits(contents{"a0 a1 a2 a3 a1", "a1 a2 a3 a1", "a1 a2 a3 a1"})},
		{"one is invented", notInvented, audits(contents{whole.a, "a1 x0 a2 a3", whole.c})},
		{"a restored destination is ahead", "", audits(whole, contents{"a0 a1 a2", "a1 a2", whole.c})},
		{"a restored destination stays behind", crossesOnce, audits(whole, contents{whole.a, whole.b, "a1 a2"})},
		{"a restored relay repeats", crossesOnce, audits(whole, contents{whole.a, whole.b, "a1 a2 a3 a2 a3"})},
		{"a restored source repeats", crossesOnce, audits(whole, contents{whole.a, "a1 a2 a3 a3", whole.c})},
	})
}

func TestChecksOfLinksAfterALoss(t *testing.T) {
	sources := map[byte]string{'m': "tail-main", 's': "tail-second"}
	once := map[string]bool{"tail-main goes p#1": true, "tail-main goes p#2": true}
	for _, c := range []struct {
		name, loser, keeper string
		right               bool
	}{
		{"a lost message has crossed", "m1 s1 | s2 m3", "m1 s1 m2 s2 m3", true},
		{"it has a new id", "m1 | m2 m3", "m1 m2 m3", true},
		{"it crosses again with a new id", "m1 | m2 m3", "m1 m2 m2 m3", false},
		{"the publisher repeats a message without a confirmation", "m1 | m3 m4", "m1 m2 m3 m3 m4", true},
		{"all was lost", "| s1 m3", "s1 m1 m3", true},
		{"the destination does not catch up", "m1 s1 | s3 m3", "m1 s1 s2 s3 m3", false},
		{"the destination gets a message twice", "s1 | s1 s2 m3", "s1 s2 m3", false},
		{"a kept message crosses twice", "m1 | m3", "m1 m1 m3", false},
		{"a kept message does not cross", "m1 m2 | m3", "m1 m3", false},
		{"a new message does not cross", "m1 | m3 m4", "m1 m2 m4", false},
		{"a lost message returns", "m1 | m2 m3", "m1 m2 m3 m2", false},
	} {
		if err := judgeTailLink(stock(c.loser, sources), stock(c.keeper, sources), 1, once); (err == nil) != c.right {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestChecksOfSelectors(t *testing.T) {
	all := []stored{{body: "de 3.0 - p#1"}, {body: "de 7 - p#2"}, {body: "de 6.5 - p#3"}}
	inRange := func(selected ...stored) func(*scene) {
		return func(s *scene) { selectors[1].judge(&audit{run: s.run}, "a durable", all, selected) }
	}
	playScenes(t, []script{
		{"those in the range", "", inRange(all[0], all[2])},
		{"one too few", matcherHolds, inRange(all[2])},
		{"one too many", matcherHolds, inRange(all...)},
	})
}
