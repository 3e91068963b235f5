//go:build integration

package integration

import (
	"errors"
	"slices"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
)

// A hub is restored, and gets its messages again under new ids. The far end has each once.
func TestRestoredHubRelaysNothingTwice(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testRestoredHubRelaysNothingTwice)
}

func testRestoredHubRelaysNothingTwice(t *testing.T) {
	document := replace(t, replace(t, linkRealm, "{name: shop}", "{name: shop, retention: {messages: 1000}}"), "to: hq", "to: hub")
	document = replace(t, document, "endpoints:", "  - {name: middle, suspend_grace: 20ms, services: [{name: middle-1, server: s1}], stores: [{name: hub}]}\nendpoints:")
	l := linkedOn(document+"  - {name: onward, from: hub, to: hq, relay: true}\n", open(t, single(t)))
	l.publish(3)
	l.arrived()
	restore := l.backup("middle")
	l.publish(7)
	l.arrived()
	restore()
	l.publish(3)
	l.until("the last message has arrived", func() bool { return slices.Contains(l.stored(), l.want[len(l.want)-1]) })
	l.arrived()
}

// A shared map would get the puts of a link, but no deletions. So whichever of the two comes second is refused.
func TestNoMapAtTheEndOfALink(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testNoMapAtTheEndOfALink)
}

func testNoMapAtTheEndOfALink(t *testing.T) {
	document := replace(t, linkRealm, "default_durable: all}", "default_durable: all, templates: [ftl.map.template]}")
	document = replace(t, document, "name: hq, durables", "name: hq, maps: shared, durables")
	unlinked, _, _ := strings.Cut(document, "links:")
	l := linkedOn(unlinked, open(t, single(t)))
	create := func() error { return second(l.client.Map(l.ctx(), "hq", "prices")) }
	l.check(create())
	_, err := l.admin.ApplyRealm(l.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(document)})
	if e := wantReason(t, err, perdurepb.Reason_REASON_REALM_INVALID); !strings.Contains(e.String(), "a client made the map") {
		t.Errorf("the link is refused with %v", e)
	}
	must(l.admin.DeleteDurable(l.ctx(), &perdurepb.DeleteDurableRequest{Store: "hq", Durable: "prices"}))
	l.apply(document)
	if err := create(); !errors.Is(err, client.ErrKindMismatch) || !strings.Contains(err.Error(), "link up leads to store hq") {
		t.Errorf("the map is refused with %v", err)
	}
}
