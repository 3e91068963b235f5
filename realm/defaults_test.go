package realm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/realm"
)

// unnamed leaves every choice open.
const unnamed = `realm: shop
clusters:
  - name: main
    services: [{name: main-1, server: s1}]
    stores:
      - name: jobs # a comment stays
        byte_limit: 1GiB
        retention: {time: 168h}
        durables:
          - {name: own, type: shared, message_limit: 10}
          - {name: heir, template: worker}
          - {name: lettered, type: shared, message_limit: 10, dead_letter: failed, dead_letter_discarded: true}
          - {name: unlimited, type: shared}
        templates: [{name: worker, type: shared, byte_limit: 1MiB}]
      - {name: failed}
      - {name: quick, durability: async}
links: [{name: up, from: jobs, to: quick, message_limit: 10}]
amqp: {vhosts: [{name: /, cluster: main}]}
`

// applied returns what a server of level 5 stores for a document. present is the stored document that it replaces, or "".
func applied(t *testing.T, present, document string) (*realm.Realm, string) {
	t.Helper()
	site := realm.Site{SafeDefaults: true, Document: []byte(present)}
	if present != "" {
		site.Present = parsedAsStored(t, present).Split()
	}
	r, stored, err := site.Read("", []byte(document))
	if err != nil {
		t.Fatal(err)
	}
	if changes := realm.Diff(parsedAsStored(t, string(stored)), r); len(changes) > 0 {
		t.Fatalf("the stored document differs from the result: %v", changes)
	}
	return r, string(stored)
}

func parsedAsStored(t *testing.T, document string) *realm.Realm {
	t.Helper()
	r, err := realm.Parse("", []byte(document))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestStoredDocumentKeepsOldDefaults(t *testing.T) {
	const want = "[store jobs the retention of store jobs template worker of store jobs durable own of store jobs store failed store quick " +
		"store perdure.dead-letters.main store perdure.dead-letters.main.async link up]"
	if got := fmt.Sprint(parsedAsStored(t, unnamed).OpenChoices()); got != want {
		t.Errorf("the open choices are\n%s, want\n%s", got, want)
	}
}

func TestNewElementsAreSafe(t *testing.T) {
	r, stored := applied(t, "", unnamed)
	if open := parsedAsStored(t, stored).OpenChoices(); len(open) > 0 {
		t.Errorf("these choices are still open: %v", open)
	}
	_, jobs := r.Store("jobs")
	for what, safe := range map[string]bool{
		"maps": jobs.IndependentMaps, "retention": jobs.Retention.Refuse, "template": jobs.Templates[0].DiscardRefuse, "link": r.Links[0].DiscardRefuse,
		"own limit": jobs.Durable("own").DiscardRefuse, "inherited limit": jobs.Durable("heir").DiscardRefuse,
		"limit with dead letters": !jobs.Durable("lettered").DiscardRefuse, "comment": strings.Contains(stored, "# a comment stays"),
	} {
		if !safe {
			t.Errorf("%s is wrong in\n%s", what, stored)
		}
	}
	if _, letters := r.Store("perdure.dead-letters.main.async"); letters == nil || letters.Durability != realm.Async || letters.ByteLimit != 1<<30 {
		t.Errorf("the built-in store of the second part is %+v", letters)
	}
	for _, document := range []string{unnamed, stored} {
		if _, again := applied(t, stored, document); again != stored {
			t.Errorf("a second apply stores\n%s", again)
		}
	}
}

func TestOpenChoicesStayOpenUntilTheUpgrade(t *testing.T) {
	if _, stored := applied(t, unnamed, unnamed); stored != unnamed {
		t.Errorf("the same document became\n%s", stored)
	}
	r, _ := applied(t, unnamed, strings.Replace(unnamed, "{name: unlimited, type: shared}", "{name: unlimited, type: shared, message_limit: 5}", 1))
	_, jobs := r.Store("jobs")
	if jobs.Durable("own").DiscardRefuse || jobs.IndependentMaps || r.HasBuiltinLetters() {
		t.Error("an old element has changed")
	}
	if !jobs.Durable("unlimited").DiscardRefuse {
		t.Error("a new limit drops messages")
	}
}

// A deletion lasts only as long as the key that names it.
func TestNamedOldValues(t *testing.T) {
	named := strings.NewReplacer("message_limit: 10}", "message_limit: 10, discard: oldest}", "byte_limit: 1MiB}", "byte_limit: 1MiB, discard: oldest}",
		"{time: 168h}", "{time: 168h, discard: oldest}\n        maps: shared").Replace(unnamed)
	isOld := func(r *realm.Realm) [5]bool {
		_, jobs := r.Store("jobs")
		return [5]bool{!jobs.IndependentMaps, !jobs.Retention.Refuse, jobs.Durable("own").DropsOldest(), jobs.Durable("heir").DropsOldest(), !r.Links[0].DiscardRefuse}
	}
	r, stored := applied(t, "", named)
	resolved, err := realm.Marshal(parsedAsStored(t, stored))
	if err != nil {
		t.Fatal(err)
	}
	again, _ := applied(t, stored, string(resolved))
	if all := [5]bool{true, true, true, true, true}; isOld(r) != all || isOld(again) != all {
		t.Errorf("the named values are %v, and %v after Marshal", isOld(r), isOld(again))
	}
	if removed, _ := applied(t, stored, unnamed); isOld(removed) != [5]bool{} {
		t.Errorf("without their keys, these keep the old value: %v", isOld(removed))
	}
}

func TestBuiltinLettersHaveNoWayIn(t *testing.T) {
	const head = "realm: shop\nclusters: [{name: main, services: [{name: a, server: s1}], stores: [{name: jobs}"
	for what, rest := range map[string]string{
		"endpoint": "]}]\nendpoints: [{name: spy, store: perdure.dead-letters.main}]",
		"link":     "]}]\nlinks: [{name: spy, from: perdure.dead-letters.main, to: jobs}]",
		"durable":  ", {name: perdure.dead-letters.main, durables: [{name: spy, type: standard}]}]}]",
	} {
		if _, _, err := (realm.Site{SafeDefaults: true}).Read("", []byte(head+rest)); err == nil || !strings.Contains(err.Error(), "takes no "+what) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestBuiltinLettersStayInTheirPart(t *testing.T) {
	document := strings.Replace(unnamed, "- {name: failed}", "- {name: failed}\n      - {name: perdure.dead-letters.main, durability: async}", 1)
	if _, _, err := (realm.Site{SafeDefaults: true}).Read("", []byte(document)); err == nil || !strings.Contains(err.Error(), "durability: must be sync") {
		t.Error(err)
	}
}

// Full stores that wait for each other stay full, whatever their subscribers do.
func TestLinksThatWaitForEachOther(t *testing.T) {
	const document = `realm: shop
clusters: [{name: main, services: [{name: m, server: s1}], stores: [
  {name: a, message_limit: 10, retention: {messages: 1}}, {name: b, message_limit: 10, retention: {messages: 1}}]}]
links: [{name: there, from: a, to: b%s}, {name: back, from: b, to: a}]
`
	for limit, warns := range map[string]bool{"": true, ", message_limit: 10": true, ", message_limit: 9": false, ", message_ttl: 1h": false} {
		r, _ := applied(t, "", fmt.Sprintf(document, limit))
		if got := fmt.Sprint(r.Warnings()); strings.Contains(got, "wait for each other") != warns {
			t.Errorf("with %q, the warnings are %s", limit, got)
		}
	}
}

func TestMaxDeliveriesNeedsAPlaceForFailedMessages(t *testing.T) {
	document := strings.Replace(unnamed, "{name: unlimited, type: shared}", "{name: unlimited, type: shared, max_deliveries: 3}", 1)
	applied(t, "", document)
	if _, _, err := realm.ReadOffline("", []byte(document)); err != nil {
		t.Errorf("offline: %v", err)
	}
	if _, _, err := realm.Read("", []byte(document)); err == nil || !strings.Contains(err.Error(), "perdure realm upgrade") {
		t.Errorf("without a built-in store: %v", err)
	}
}

func TestAddedStoreIsSafe(t *testing.T) {
	_, stored := applied(t, "", unnamed)
	draft, err := realm.NewDraft("", []byte(stored))
	if err != nil {
		t.Fatal(err)
	}
	next, err := draft.Extend([]*realm.Addition{{
		Endpoint: realm.Endpoint{Name: "more", Store: "more", Templates: []string{realm.BuiltinShared}}, Cluster: "main", SafeDefaults: true,
		Definition: "{durability: memory, message_limit: 9, retention: {time: 1h}, durables: [{name: d, type: shared, message_limit: 3, max_deliveries: 2}]}",
	}})
	if err != nil {
		t.Fatal(err)
	}
	if open := parsedAsStored(t, string(next.Document)).OpenChoices(); len(open) > 0 {
		t.Errorf("%v are open in\n%s", open, next.Document)
	}
}

// A lower limit deletes nothing from a durable that follows its refusing template, and nor does the loss of dead_letter.
func TestSafeChangesDeleteNothing(t *testing.T) {
	const document = `realm: shop
clusters:
  - name: main
    services: [{name: main-1, server: s1}]
    stores:
      - {name: jobs, templates: [{name: worker, type: shared, own_rules: all, message_limit: 100, dead_letter: failed}]}
      - {name: history, message_limit: 900, retention: {time: 1h}}
      - {name: failed, retention: {time: 1h}}
`
	old, stored := applied(t, "", document)
	next, _ := applied(t, stored, strings.NewReplacer("100, dead_letter: failed", "10", "900", "9").Replace(document))
	losses := realm.Deletions(old, next)
	if len(losses) != 1 || !losses[0].Template {
		t.Fatalf("the deletions are %+v, want one of the template", losses)
	}
	for follows, want := range map[bool]uint64{true: 0, false: 40} {
		if got := losses[0].Loses(realm.Backlog{Pending: 50, Rejected: 45, Failed: 45, Follows: follows}); got != want {
			t.Errorf("a durable that follows its template (%v) loses %d messages, want %d", follows, got, want)
		}
	}
}
