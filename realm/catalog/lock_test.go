package catalog_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm/catalog"
)

// at applies a command at a moment of cluster time.
func (g *group) at(stamp time.Duration, command []byte) catalog.Result {
	g.t.Helper()
	g.index++
	results, err := g.Apply(g.index, 1, int64(stamp), [][]byte{command}, nil)
	if err != nil || len(results) != 1 {
		g.t.Fatalf("got %v, %v", results, err)
	}
	g.Changed(func(key, value []byte) { g.disk[string(key)] = value })
	return results[0]
}

// Only the owner changes a locked realm, until the lock expires by the log's time.
func TestLock(t *testing.T) {
	g := newGroup(t)
	g.found()
	g.define(demo)
	next := func(limit string, owner string, ignore bool) []byte {
		return catalog.Guarded(apply(t, strings.Replace(demo, "1GiB", limit, 1), 0, false), owner, ignore)
	}
	const minute = time.Minute
	for i, step := range []struct {
		at      time.Duration
		command []byte
		want    catalog.Code
	}{
		{minute, next("1MiB", "", false), catalog.OK}, // there is no lock
		{minute, catalog.SetLock{Owner: "ann", Lease: time.Hour}.Encode(), catalog.OK},
		{2 * minute, next("2MiB", "bob", false), catalog.Locked},
		{2 * minute, next("2MiB", "", false), catalog.Locked},
		{2 * minute, next("1MiB", "bob", false), catalog.OK}, // the answer to the first step was lost
		{2 * minute, catalog.Guarded(catalog.ChangeCore{Revision: 1, Servers: []string{"s1"}}.Encode(), "bob", false), catalog.Locked},
		{2 * minute, next("3MiB", "ann", false), catalog.OK},
		{2 * minute, next("4MiB", "bob", true), catalog.OK},
		{2 * minute, catalog.SetLock{Owner: "bob", Lease: time.Hour}.Encode(), catalog.Locked},
		{2 * minute, catalog.SetLock{Owner: "bob"}.Encode(), catalog.Locked},
		{30 * minute, catalog.SetLock{Owner: "ann", Lease: time.Hour}.Encode(), catalog.OK}, // extended
		{80 * minute, next("5MiB", "bob", false), catalog.Locked},
		{90 * minute, next("5MiB", "bob", false), catalog.OK}, // expired
		{90 * minute, catalog.SetLock{Owner: "bob", Lease: time.Hour}.Encode(), catalog.OK},
		{91 * minute, catalog.SetLock{Owner: "ann", Lease: time.Hour, Steal: true}.Encode(), catalog.OK},
		{91 * minute, catalog.SetLock{Owner: "ann", Lease: time.Millisecond}.Encode(), catalog.Refused},
		{91 * minute, catalog.SetLock{Owner: "ann", Lease: catalog.MaxLease + 1}.Encode(), catalog.Refused},
		{92 * minute, catalog.SetLock{Owner: "ann"}.Encode(), catalog.OK},
		{92 * minute, catalog.SetLock{Owner: "ann"}.Encode(), catalog.OK}, // repeated
		{92 * minute, catalog.SetLock{Lease: time.Hour}.Encode(), catalog.Refused},
		{92 * minute, next("6MiB", "bob", false), catalog.OK},
	} {
		r := g.at(step.at, step.command)
		if r.Code != step.want {
			t.Errorf("step %d: %v, want %v", i, r, step.want)
		}
		if r.Code == catalog.Locked && (r.Owner != "ann" || !strings.Contains(r.Detail, "ann has locked the realm until 1970-01-01T0")) {
			t.Errorf("step %d: owner %q, %s", i, r.Owner, r.Detail)
		}
		if m := g.reload(); m.Hash() != g.Hash() || (m.View().Lock == nil) != (g.View().Lock == nil) {
			t.Errorf("step %d: the loaded state differs", i)
		}
	}
	if v := g.View(); v.Lock != nil || v.Revision != 6 {
		t.Errorf("lock %v, revision %d", v.Lock, v.Revision)
	}
}

// An extended lock keeps the moment at which it was taken, also in the views of other servers.
func TestLockInViews(t *testing.T) {
	g := newGroup(t)
	g.found()
	g.define(demo)
	g.at(time.Minute, catalog.SetLock{Owner: "ann", Lease: time.Hour}.Encode())
	r := g.at(2*time.Minute, catalog.SetLock{Owner: "ann", Lease: time.Hour}.Encode())
	v, err := catalog.DecodeView(g.View().Encode())
	want := catalog.Lock{Owner: "ann", Since: int64(time.Minute), Expires: int64(62 * time.Minute)}
	if err != nil || r.Lock == nil || *r.Lock != want || v.Lock == nil || *v.Lock != want {
		t.Errorf("%v, %v, %v", r.Lock, v, err)
	}
}

// Each kind of command is either protected by the edit lock, or listed here with the reason.
func TestEveryCommandIsLockableOrNot(t *testing.T) {
	free := map[string]string{
		"found": "there was no realm before", "register": "servers do it", "claim": "servers do it", "resized": "servers do it", "begun": "servers do it",
		"core_changed": "servers do it", "form_again": "recovery must not wait", "skip": "recovery must not wait", "lock": "it is the lock", "guarded": "it is protected",
		"put_user": "users are no part of the definition", "remove_user": "users are no part of the definition",
		"set_access": "it changes no definition", "switch": "servers do it", "reserve_epochs": "servers do it",
		"pause_link": "it changes no definition", "end_move": "servers do it",
		"release": "recovery must not wait", "raise_tokens": "servers do it", "set_up": "there was no definition before", "end_set_up": "servers do it",
		"abandon": "servers do it", "raise": "it changes no definition", "remove_server": "RemoveServer.Encode always guards it",
	}
	fields := (&statepb.CatalogCommand{}).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		m := (&statepb.CatalogCommand{}).ProtoReflect()
		m.Mutable(fields.Get(i))
		command, err := proto.Marshal(m.Interface())
		if err != nil {
			t.Fatal(err)
		}
		name := string(fields.Get(i).Name())
		if protected := !slices.Equal(catalog.Guarded(command, "ann", false), command); protected == (free[name] != "") {
			t.Errorf("command %s: protected by the edit lock: %v; decide it in lock.go, or here", name, protected)
		}
	}
}

// The changes of a revision are counted from the definitions as they were applied.
func TestRevisionChanges(t *testing.T) {
	g := newGroup(t)
	g.found()
	g.define(demo)
	g.define(strings.Replace(demo, "1GiB", "2GiB", 1))
	for _, v := range []*catalog.View{g.View(), g.reload().View()} {
		first, err := v.History[0].Changes(nil)
		second, err2 := v.History[1].Changes(&v.History[0])
		if err != nil || err2 != nil || first < 5 || second != 1 {
			t.Errorf("%d and %d changes, %v, %v", first, second, err, err2)
		}
	}
}
