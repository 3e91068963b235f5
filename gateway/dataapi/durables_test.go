//go:build integration

package dataapi

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
)

const work = orders + "/durables/work"

// ownShop starts a server at which programs may give their durables any rules.
func ownShop(t *testing.T) (*node, visitor) {
	n := start(t, 1, nil)[0]
	const template = "templates: [{name: own, type: shared, own_rules: all, dead_letter_stores: [failed]}]"
	n.Apply(strings.NewReplacer("ftl.shared.template", "own", "retention: {time: 1h}", template).Replace(withSubjects(shop(1), "orders.>", "bills.>")))
	return n, n.visit(nil)
}

// postFields publishes messages with these fields in one request. The body of each is the value of its field n.
func postFields(v visitor, fields ...object) {
	v.T.Helper()
	var messages []object
	for _, f := range fields {
		messages = append(messages, object{"body": f["n"], "fields": f})
	}
	v.Do("POST "+orders+"/messages", object{"messages": messages})
}

func expectBodies(r apitest.Answer, want ...string) {
	r.T.Helper()
	var got []string
	for i := range messagesOf(r) {
		got = append(got, r.TextAt(fmt.Sprintf("messages.%d.body", i)))
	}
	if !slices.Equal(got, want) {
		r.T.Errorf("%s has the messages %v, want %v", r.Request, got, want)
	}
}

func TestRulesOfADurable(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRulesOfADurable)
}

func testRulesOfADurable(t *testing.T) {
	_, v := ownShop(t)
	for rules, place := range map[string]string{
		`{"backoff": ["1s", "soon"]}`: "rules.backoff[1]", `{"priorities": 257}`: "rules.priorities", `{"prio": 3}`: "prio",
		`{"dead_letter": "bills"}`: "rules.dead_letter", `{"priorities": 2, "key_order": true}`: "key_order", `[]`: "rules",
	} {
		v.Ask("PUT "+work, `{"kind": "shared", "rules": `+rules+`}`).Refused(400, "INVALID_ARGUMENT", place)
	}
	v.Ask("PATCH "+work, `{"rules": {}}`).Refused(404, "NO_SUCH_DURABLE", "work")

	const create = `{"kind": "shared", "subjects": "orders.>", "rules": {"priorities": 3, "ack_timeout": "60000ms"}}`
	v.Do("PUT /v1/durables/work", create).Has("created", "true", "endpoint", `"orders"`, "rules.priorities", "3", "rules.priority", `"priority"`)
	postFields(v, object{"subject": "orders.a", "n": "a", "priority": 2}, object{"subject": "orders.a", "n": "b"})
	v.Do("PUT "+work, create).Has("created", "false")
	v.Do("PATCH "+work, nil).Has("pending", "2", "levels", "[1,0,1]", "rules.priorities", "3")
	v.Do("PUT "+work+"?kind=shared&rules=%7B%22priorities%22:3%7D", nil).Has("created", "false")
	v.Ask("PUT "+work, `{"kind": "shared", "rules": {"priorities": 4}}`).Refused(409, "RULES_MISMATCH", "priorities")
	v.Do("POST "+work+"/receive", nil).Has("ack_timeout_ms", "60000")

	v.Ask("PATCH "+work, `{"rules": {"ack_timeout": "1ns"}}`).Refused(400, "INVALID_ARGUMENT", "rules.ack_timeout")
	v.Do("PATCH "+work, `{"rules": {"ack_timeout": "5s"}}`).Has("rules", `{"ack_timeout":"5s"}`)
	v.Do("POST "+work+"/receive", nil).Has("ack_timeout_ms", "5000", "lease_ms", "5000")
	if r := v.Ask("PATCH "+kitchen, `{"rules": {}}`); r.Status/100 != 4 {
		t.Errorf("the change of a listed durable: %d %s", r.Status, r.Text)
	}
}

func TestChangedMatcherKeepsTheBacklog(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testChangedMatcherKeepsTheBacklog)
}

func testChangedMatcherKeepsTheBacklog(t *testing.T) {
	n, v := ownShop(t)
	both := func(n string) {
		postFields(v, object{"subject": "orders.a", "n": "a" + n}, object{"subject": "orders.b", "n": "b" + n})
	}
	v.Do("PUT "+work, `{"kind": "shared", "subjects": "orders.a", "rules": {"backoff": ["1s"]}}`)
	both("1")
	v.Ask("PUT "+work, `{"kind": "shared", "subjects": "orders.b"}`).Refused(409, "MATCHER_MISMATCH", "")
	v.Do("PATCH "+work, `{"subjects": "orders.b"}`).Has("rules.backoff", `["1s"]`)
	both("2")
	expectBodies(v.Do("POST "+work+"/receive", `{"max": 9}`), "a1", "b2")

	waiting := v.Later("POST "+work+"/receive", `{"max": 9}`)
	n.awaitWaiting(1)
	v.Do("PATCH "+work, `{"matcher": {}}`).Has("matcher", "")
	both("3")
	expectBodies(<-waiting, "a3", "b3")
}

func TestEachReceiveGetsTheMostUrgentMessages(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testEachReceiveGetsTheMostUrgentMessages)
}

func testEachReceiveGetsTheMostUrgentMessages(t *testing.T) {
	_, v := ownShop(t)
	publish := func(names ...string) {
		var fields []object
		for _, name := range names {
			fields = append(fields, object{"n": name, "priority": name[1:]})
		}
		postFields(v, fields...)
	}
	v.Do("PUT "+work, `{"kind": "shared", "rules": {"priorities": 3}}`)
	publish("a0", "b2", "c1", "d2", "e0")
	publish("f1", "g2")
	// An answer may end with a level, while the leader prepares the next one. But it is never empty.
	expect := func(want ...string) (last leased) {
		t.Helper()
		for len(want) > 0 {
			r := v.Do("POST "+work+"/receive", object{"max": len(want), "wait": "0s"})
			taken := messagesOf(r)
			if len(taken) == 0 {
				t.Fatalf("the receive is empty, want %v", want)
			}
			expectBodies(r, want[:len(taken)]...)
			want, last = want[len(taken):], taken[len(taken)-1]
		}
		return last
	}
	expect("b2")
	last := expect("d2", "g2", "c1")
	publish("h0", "i2")
	v.Do("POST "+work+"/settle", object{"release": []string{last.Receipt}})
	expect("i2", "c1", "f1", "a0", "e0", "h0")
}

func TestReceiveTellsTheTimeToLive(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReceiveTellsTheTimeToLive)
}

func testReceiveTellsTheTimeToLive(t *testing.T) {
	_, v := ownShop(t)
	v.Do("PUT "+work, `{"kind": "shared", "rules": {"message_ttl": "60s"}}`)
	v.Do("POST "+orders+"/messages", `{"messages": [{"ttl": "20s"}, {"ttl": "1h"}, {}]}`)
	time.Sleep(10 * time.Second)
	taken := messagesOf(v.Do("POST "+work+"/receive", `{"max": 3}`))
	for i, want := range []int64{10_000, 50_000, 50_000} {
		if got := taken[i].ExpiresMS; got > want+100 || got < want-1000 {
			t.Errorf("message %d expires in %d ms, want %d", i, got, want)
		}
	}
	v.Do("POST "+kitchen+"/receive", `{"max": 3}`).Has("messages.2.id", `"3"`, "messages.2.expires_ms", "")
}

// Single messages share batches. A full durable must refuse only those that it wants.
func TestFullDurableRefusesOnlyItsMessages(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testFullDurableRefusesOnlyItsMessages)
}

func testFullDurableRefusesOnlyItsMessages(t *testing.T) {
	_, v := ownShop(t)
	v.Do("PUT "+work, `{"kind": "shared", "matcher": {"n": 0}, "rules": {"message_limit": 3, "discard": "refuse"}}`)
	var answers []<-chan apitest.Answer
	var parts []object
	for i := range 40 {
		parts = append(parts, object{"messages": []object{{"fields": object{"n": i % 2}}}})
		answers = append(answers, v.Later("POST "+orders+"/messages?timeout=1s", parts[i]))
	}
	stored := [2]int{}
	for i, answer := range answers {
		if r := <-answer; r.Status == 200 {
			stored[i%2]++
		} else {
			r.Refused(503, "STORE_FULL", "message_limit 3")
		}
	}
	if stored != [2]int{3, 20} {
		t.Errorf("the store has taken %d messages for the durable, and %d others", stored[0], stored[1])
	}
	r := v.Do("POST "+orders+"/publishes", several(parts...))
	for i := range parts {
		r.Has(fmt.Sprintf("results.%d.error.reason", i), []string{`"STORE_FULL"`, ""}[i%2])
		r.Has(fmt.Sprintf("results.%d.error.cause", i), []string{`"durable-limit"`, ""}[i%2])
	}
}
