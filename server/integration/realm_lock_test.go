//go:build integration

package integration

import (
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm/catalog"
)

// While ann has locked the realm, others change it at no server, unless they ignore the lock.
func TestRealmLock(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRealmLock)
}

func testRealmLock(t *testing.T) {
	n := start(t, testRealm)
	other := auxiliary(t, "s2", "s1="+n.PeerAddr())
	other.until("it knows the realm", func() bool { return other.Realm.Forming() == nil && other.Process.ServerID() != 0 })
	lock := func(at *node, owner string, lease time.Duration, steal bool) (*perdurepb.LockRealmResponse, error) {
		return at.admin.LockRealm(n.ctx(), &perdurepb.LockRealmRequest{Owner: owner, LeaseMs: uint64(lease.Milliseconds()), Steal: steal})
	}
	limit := 4
	apply := func(at *node, owner string, ignore bool) error {
		limit++
		_, err := at.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(strings.Replace(testRealm, "4KiB", string(rune('0'+limit))+"KiB", 1)), Owner: owner, IgnoreLock: ignore})
		return err
	}
	if r, err := lock(other, "ann", time.Hour, false); err != nil || r.GetLock().GetOwner() != "ann" {
		t.Fatal(r, err)
	}
	for _, at := range []*node{n, other} {
		if e := wantReason(t, apply(at, "bob", false), perdurepb.Reason_REASON_REALM_LOCKED); !strings.HasPrefix(e.GetMessage(), "ann has locked the realm until 2") {
			t.Error(e.GetMessage())
		}
		wantReason(t, apply(at, "", false), perdurepb.Reason_REASON_REALM_LOCKED)
		_, err := lock(at, "bob", time.Hour, false)
		wantReason(t, err, perdurepb.Reason_REASON_REALM_LOCKED)
		limit -= 2
	}
	if err := apply(other, "ann", false); err != nil {
		t.Error(err)
	}
	if err := apply(other, "bob", true); err != nil {
		t.Error(err)
	}
	_, err := n.admin.ChangeCoreServers(n.ctx(), &perdurepb.ChangeCoreServersRequest{Servers: []string{"s2"}})
	wantReason(t, err, perdurepb.Reason_REASON_REALM_LOCKED)

	// A server of an earlier version sends the command as it always did.
	command, err := catalog.Apply{Document: []byte(testRealm)}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if r, err := other.Realm.Submit(n.ctx(), command, false); err != nil || r.Code != catalog.Locked {
		t.Errorf("%v, %v", r, err)
	}

	if r, err := n.admin.GetRealm(n.ctx(), &perdurepb.GetRealmRequest{}); err != nil || r.GetLock().GetOwner() != "ann" {
		t.Errorf("%v, %v", r.GetLock(), err)
	}
	_, err = n.admin.UnlockRealm(n.ctx(), &perdurepb.UnlockRealmRequest{Owner: "bob"})
	wantReason(t, err, perdurepb.Reason_REASON_REALM_LOCKED)
	if _, err := lock(n, "bob", time.Hour, true); err != nil {
		t.Error(err)
	}
	_, err = lock(n, "bob", 1000*24*time.Hour, false)
	wantReason(t, err, perdurepb.Reason_REASON_INVALID_ARGUMENT)
	for range 2 {
		if _, err := n.admin.UnlockRealm(n.ctx(), &perdurepb.UnlockRealmRequest{Owner: "bob"}); err != nil {
			t.Error(err)
		}
	}
	if err := apply(other, "", false); err != nil {
		t.Error(err)
	}
}

// The lock outlives the leader of the realm group, and a restart of all core servers.
func TestRealmLockSurvives(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRealmLockSurvives)
}

func testRealmLockSurvives(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	if _, err := nodes[0].admin.LockRealm(nodes[0].ctx(), &perdurepb.LockRealmRequest{Owner: "ann", LeaseMs: 3_600_000}); err != nil {
		t.Fatal(err)
	}
	refused := func(n *node) {
		t.Helper()
		_, err := n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(emptyRealm), Owner: "bob"})
		wantReason(t, err, perdurepb.Reason_REASON_REALM_LOCKED)
	}
	leads := func(n *node) bool { return n.Realm.Group() != nil && n.Realm.Group().Leads() }
	for i, n := range nodes {
		if leads(n) {
			n.stop()
			refused(nodes[(i+1)%3])
			nodes[i] = open(t, n.config)
			break
		}
	}
	for _, n := range nodes {
		n.stop()
	}
	for i, n := range nodes {
		nodes[i] = open(t, n.config)
	}
	for _, n := range nodes {
		n.until("it knows the realm", func() bool { return n.Realm.Forming() == nil })
		refused(n)
	}
}

func second[T any](_ T, err error) error { return err }

// No server locks a read-only realm. An earlier lock can be ended, and a read-only cluster is no obstacle.
func TestReadOnlyRealmRefusesTheLock(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReadOnlyRealmRefusesTheLock)
}

func testReadOnlyRealmRefusesTheLock(t *testing.T) {
	n := start(t, testRealm)
	other := auxiliary(t, "s2", "s1="+n.PeerAddr())
	other.until("it knows the realm", func() bool { return other.Realm.Forming() == nil && other.Process.ServerID() != 0 })
	lock := func(at *node, steal bool) error {
		return second(at.admin.LockRealm(n.ctx(), &perdurepb.LockRealmRequest{Owner: "ann", LeaseMs: 3_600_000, Steal: steal}))
	}
	n.until("both servers can lock", func() bool { return lock(n, false) == nil && lock(other, false) == nil })
	n.setReadOnly("", "", true)
	n.until("the realm is read-only", func() bool { return n.Realm.View().Access.Of(catalog.Part{}) != nil })
	for _, at := range []*node{other, n} {
		wantReason(t, lock(at, false), perdurepb.Reason_REASON_READ_ONLY)
		wantReason(t, lock(at, true), perdurepb.Reason_REASON_READ_ONLY)
	}
	if _, err := n.admin.UnlockRealm(n.ctx(), &perdurepb.UnlockRealmRequest{Owner: "ann"}); err != nil {
		t.Error(err)
	}
	n.setReadOnly("", "", false)
	n.setReadOnly("main", "", true)
	n.until("the realm is read-write", func() bool { return n.Realm.View().Access.Of(catalog.Part{}) == nil })
	if err := lock(other, false); err != nil {
		t.Error(err)
	}
}
