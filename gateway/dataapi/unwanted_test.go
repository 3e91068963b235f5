package dataapi

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
)

func TestUnwantedMessages(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testUnwantedMessages)
}

func testUnwantedMessages(t *testing.T) {
	n, v := single(t)
	n.Apply(withSubjects(shop(1), "orders.>", "bills.>"))
	if got := v.Do("PUT /v1/durables/all", `{"subjects": "orders.#"}`); !strings.Contains(got.Text, `"warnings":["\"orders.#\" matches # and + only as they are`) {
		t.Errorf("a durable for orders.# gets %s", got.Text)
	}
	if got := v.Do("PUT "+orders+"/durables/new", `{"subjects": "order.*"}`); !strings.Contains(got.Text, "none of the subjects") {
		t.Errorf("a durable for order.* gets %s", got.Text)
	}

	v.Do("POST "+bills+"/messages", bodies("a")).Has("interested", "false")
	v.Do("POST "+orders+"/messages?must_be_wanted=true", bodies("a")).Has("interested", "true")
	v.Ask("POST "+bills+"/messages?must_be_wanted=true", bodies("a")).Refused(409, "UNWANTED", "bills")
	v.With("Content-Type", bytesType).With("Idempotency-Key", "k").Ask("POST /v1/subjects/bills.eu/messages?must_be_wanted=true", "a").Refused(409, "UNWANTED", "bills.eu")
	v.Ask("POST /v1/transactions", `{"must_be_wanted": true, "publish": [{"endpoint": "bills", "messages": [{"body": "a"}]}]}`).Refused(409, "UNWANTED", "bills")
}
