package store

import (
	"fmt"
	"strings"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

const euOrders = `{"subject":{"like":"orders.eu.>"}}`

func withMatcher(id uint64, name, matcher string) *statepb.Durable {
	d := standard(id, name)
	d.Matcher = matcher
	return d
}

func createMatching(name, matcher string) []byte {
	return AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: name, Kind: uint32(durable.KindStandard), Matcher: matcher})
}

// subjectBatch has a message with a body of 100 bytes for each subject.
func subjectBatch(t *testing.T, subjects ...string) []byte {
	var b message.Builder
	for _, s := range subjects {
		if err := b.Add((&message.Message{Body: make([]byte, 100)}).SetSubject(s)); err != nil {
			t.Fatal(err)
		}
	}
	return b.AppendTo(nil, message.Options{})
}

// Release 0.2.0 refuses each of these commands. A replica that accepted one below the level would
// differ from it.
func TestOperatorsNeedTheirLevel(t *testing.T) {
	r := newRig(t)
	x := r.deploy(&statepb.Store{}, standard(10, "audit"))
	create := &statepb.CreateDurable{Store: 1, Name: "from", Kind: 1, Matcher: euOrders}
	definition := func(revision uint64) *statepb.Deploy {
		return &statepb.Deploy{Revision: revision, Stores: []*statepb.Store{{Id: 1, Name: "flights", Durables: []*statepb.Durable{withMatcher(11, "eu", euOrders)}}}}
	}
	commands := []struct {
		below   Code
		command []byte
	}{
		{InvalidMatcher, createMatching("made", euOrders)},
		{InvalidMatcher, AppendCreateDurableFrom(nil, create, nil)},
		{InvalidMatcher, AppendAdoptDurable(nil, &statepb.AdoptDurable{Revision: 1, Store: 1, Durable: withMatcher(12, "adopted", euOrders)})},
		{Invalid, AppendDeploy(nil, definition(2))},
		{Invalid, AppendDefine(nil, definition(3), new(statepb.RuleSet))},
	}
	for _, c := range commands {
		if got := r.want(c.below, c.command); !strings.HasSuffix(got.Detail, "expected a string, an integer, true or false, found '{'") {
			t.Errorf("%s: %s", Command(c.command), got.Detail)
		}
	}
	if LevelOfMatchers(definition(2)) != LevelOperators {
		t.Error("the definition does not need the level")
	}
	r.want(OK, AppendRaise(nil, LevelOperators))
	for _, c := range commands {
		r.want(OK, c.command)
	}
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, subjectBatch(t, "orders.eu.de", "orders.us.ny", "orders.eu", "orders.eu.fr.new")))
	if n := r.m.byID[11].pending.Len(); n != 2 {
		t.Errorf("%d messages are pending", n)
	}
}

func TestSavedOperatorsNeedTheirLevel(t *testing.T) {
	from := newLoader(t, 1, &statepb.Store{Id: 1, Name: "flights"})
	from.want(OK, AppendResume(nil))
	from.want(OK, AppendRaise(nil, LevelOperators))
	from.want(OK, createMatching("eu", euOrders))
	from.want(OK, AppendPublish(nil, 1, 0, 1, 1, subjectBatch(t, "orders.eu.de", "orders.us.ny")))
	from.restart()
	file, _ := from.save()
	manifest, list := parts(t, file, 1)
	if manifest.Level < uint32(LevelOperators) {
		t.Fatalf("the file has level %d", manifest.Level)
	}

	to := newLoader(t, 2, &statepb.Store{Id: 1, Name: "flights"})
	to.want(OK, AppendLoadBegin(nil, begin(7, manifest, 1)))
	to.want(OK, AppendLoadPart(nil, 7, 0, &list[0])) // the store
	if got := to.want(LoadRefused, AppendLoadPart(nil, 7, 1, &list[1])); !strings.Contains(got.Detail, `durable "eu": durable: matcher:`) {
		t.Error(got.Detail)
	}

	to.want(OK, AppendRaise(nil, LevelOperators))
	to.load(begin(8, manifest, 1), list)
	to.want(OK, AppendResume(nil))
	to.want(OK, AppendPublish(nil, 1, 0, 1, 1, subjectBatch(t, "orders.us.ny", "orders.eu.fr")))
	if d := to.m.store(1).names["eu"]; d.options.Matcher != euOrders || d.pending.Len() != 2 {
		t.Errorf("matcher %s with %d messages", d.options.Matcher, d.pending.Len())
	}
}

func TestUnindexedDurablesHaveALimit(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelOperators))
	var static []*statepb.Durable
	for i := range uint64(message.MaxUnindexed - 1) {
		static = append(static, withMatcher(10+i, fmt.Sprint("d", i), fmt.Sprintf(`{"n":{"min":%d}}`, i)))
	}
	r.deploy(&statepb.Store{}, static...)
	last := r.want(OK, createMatching("last", `{"n":{"not":1}}`))
	r.want(OK, createMatching("last", `{"n":{"not":1}}`))
	r.want(DurableLimit, createMatching("more", `{"n":{"max":1}}`))
	r.want(OK, createMatching("indexed", `{"n":{"max":1},"kind":["a","b"]}`))
	r.want(OK, createMatching("basic", `{"n":false}`))
	r.want(OK, AppendDeleteDurable(nil, last.Durable))
	r.want(OK, createMatching("more", `{"n":{"max":1}}`))
}
