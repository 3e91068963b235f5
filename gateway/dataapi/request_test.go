//go:build integration

package dataapi

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
)

func TestRepeatedRequestGetsTheReply(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRepeatedRequestGetsTheReply)
}

func testRepeatedRequestGetsTheReply(t *testing.T) {
	nodes := start(t, 3, nil)
	nodes[0].Apply(withSubjects(shop(3), "orders.>", "bills.>"))
	worker, question := nodes[2].visit(nil), `{"message": {"body": "pay 100"}}`
	answer := func(m leased) <-chan apitest.Answer {
		worker.Do("POST "+kitchen+"/settle", object{"ack": []string{m.Receipt}})
		return worker.Later("POST "+orders+"/replies", object{"receipt": m.Receipt, "message": object{"body": "paid"}})
	}
	unknown := func(r apitest.Answer) {
		t.Helper()
		if r.Has("error.outcome", `"unknown"`); r.Status != http.StatusGatewayTimeout {
			t.Errorf("%d %s", r.Status, r.Text)
		}
	}
	for _, route := range []string{"POST " + orders + "/requests", "POST /v1/subjects/orders.pay/requests"} {
		at := func(server int, key string) visitor {
			return nodes[server].visit(nil).With("Idempotency-Key", key+route)
		}

		// The worker begins after the first attempt, and replies before the second one.
		unknown(at(0, "late").Ask(route+"?timeout=2s", question))
		replied := answer(take(worker, 1)[0])
		time.Sleep(time.Second)
		at(1, "late").Do(route, question).Has("message.body", `"paid"`)
		(<-replied).Has("confirmed", "true")
		unknown(at(0, "late").Ask(route+"?timeout=2s", question)) // servers do not store replies
		at(0, "late").Ask(route, `{"message": {"body": "pay 200"}}`).Refused(409, "CONFLICT", "other content")

		// The first attempt still waits.
		first := at(0, "early").Later(route, question)
		m := take(worker, 1)[0]
		second := at(1, "early").Later(route, question)
		unknown(<-first)
		(<-answer(m)).Has("confirmed", "true")
		(<-second).Has("message.body", `"paid"`)

		worker.Do("POST "+kitchen+"/receive?wait=1s", nil).Has("messages", "[]")
	}
	for _, v := range []visitor{worker, worker.With("Idempotency-Key", "k")} {
		v.Ask("POST /v1/subjects/bills.x/requests", question).Refused(409, "NO_REPLIER", "")
		v.Ask("POST /v1/subjects/nowhere/requests", question).Refused(404, "NO_SUCH_ENDPOINT", "nowhere")
	}
}

func TestUsersDoNotShareTheRepliesOfAKey(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testUsersDoNotShareTheRepliesOfAKey)
}

func testUsersDoNotShareTheRepliesOfAKey(t *testing.T) {
	a := apitest.NewAuthority(t)
	n := start(t, 1, a.Secure)[0]
	n.Apply(shop(1)+grants(), client.WithTLS(a.Trusted(a.Issue("root"))))
	worker := n.visit(a.Trusted(a.Issue("root")))
	asking, taken := map[string]<-chan apitest.Answer{}, map[string]leased{}
	for _, user := range []string{"cook", "no-browse"} {
		asking[user] = n.visit(a.Trusted(a.Issue(user))).With("Idempotency-Key", "k").Later("POST "+orders+"/requests", `{"message": {}}`)
		taken[user] = take(worker, 1)[0]
	}
	for user, m := range taken {
		worker.Do("POST "+orders+"/replies", object{"receipt": m.Receipt, "message": object{"body": user}})
		(<-asking[user]).Has("message.body", `"`+user+`"`)
	}
	// A reason is only a note, so a settlement with half of a character succeeds.
	worker.Do("POST "+kitchen+"/settle", `{"nack": ["`+taken["cook"].Receipt+`"], "reason": "cut \ud83d"}`).Has("failed", "0")
}

func TestRejectedRequestAnswersItsCaller(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRejectedRequestAnswersItsCaller)
}

func testRejectedRequestAnswersItsCaller(t *testing.T) {
	_, v := single(t)
	// The second reason is too large for a message of the store.
	for _, reason := range []string{"we have no soup", "we have no soup" + strings.Repeat("!", 1009)} {
		for _, caller := range []visitor{v, v.With("Idempotency-Key", reason[len(reason)-1:])} {
			asking := caller.Later("POST "+orders+"/requests", `{"message": {"body": "soup"}}`)
			v.Do("POST "+kitchen+"/settle", object{"reject": []string{take(v, 1)[0].Receipt}, "reason": reason}).Has("failed", "0")
			(<-asking).Refused(409, "REJECTED", "we have no soup")
		}
	}
}
