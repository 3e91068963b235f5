package store

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// adoptRig returns a machine with a dynamic durable that has three messages, one of
// them acknowledged. The definition lists a durable d of the same name.
func adoptRig(t *testing.T, made *statepb.CreateDurable, d *statepb.Durable) (r *rig, dynamic uint64, listed *statepb.Deploy) {
	t.Helper()
	r = newRig(t)
	x := r.deploy(&statepb.Store{}, standard(10, "audit"))
	made.Store, made.Name, made.Template = 1, d.Name, "t"
	dynamic = r.want(OK, AppendCreateDurable(nil, made)).Durable
	r.want(OK, AppendWatermark(nil, dynamic, 3))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, newBatch(t, 1, "a", "a", "a")))
	r.want(OK, AppendSettle(nil, dynamic, []Range{{2, 2}}))
	r.want(OK, AppendRelease(nil, dynamic, []Range{{3, 3}}, true))
	listed = &statepb.Deploy{Revision: 2, Stores: []*statepb.Store{{Id: 1, Name: "flights", Durables: []*statepb.Durable{standard(10, "audit"), d}}}}
	r.want(NameTaken, AppendDeploy(nil, listed))
	return r, dynamic, listed
}

// A listed durable takes over the messages of the dynamic durable of its name. The new
// state has nothing that versions without the command do not know.
func TestAdoptDurable(t *testing.T) {
	for _, kind := range []uint32{1, 2} {
		for _, matcher := range []string{"", `{"k":"a"}`} {
			t.Run(fmt.Sprint(kind, matcher), func(t *testing.T) {
				d := &statepb.Durable{Id: 11, Name: "extra", Kind: kind, Matcher: matcher, Prefetch: 7}
				r, dynamic, listed := adoptRig(t, &statepb.CreateDurable{Kind: kind, Matcher: matcher}, d)
				saved := disk{}
				saved.save(t, r.m)
				unplaced := r.m.Unplaced(listed)
				if len(unplaced) != 1 || unplaced[0].Conflict != "" || unplaced[0].Store != "flights" {
					t.Fatalf("unplaced: %+v", unplaced)
				}
				adopt := AppendAdoptDurable(nil, unplaced[0].Adopt)
				if got := r.want(OK, adopt); got.Durable != 11 || got.Created {
					t.Fatalf("%+v", got)
				}
				v := r.durable(11)
				if v.Dynamic() || v.Template() != "" || v.Prefetch() != 7 || v.Pending().Len() != 2 || v.Pending().Contains(2) || v.Watermark() != 3 {
					t.Fatalf("adopted: %+v", v.d)
				}
				if ended, possible := v.Counts(3); ended != 1 || possible != 1 {
					t.Fatalf("message 3 has counts %d and %d", ended, possible)
				}
				if _, ok := r.m.Durable(dynamic); ok || !slices.Equal(r.m.Events().Adopted, []uint64{dynamic}) || len(r.m.Unplaced(listed)) != 0 {
					t.Fatal("the dynamic durable is still there, or the dispatcher is not told")
				}
				saved.save(t, r.m)
				if saved.hash() != r.m.Hash() || saved.load(t, r.index).Hash() != r.m.Hash() {
					t.Fatal("the saved pages are not the state")
				}
				r.want(OK, adopt) // again
				r.want(NoSuchDurable, AppendSettle(nil, dynamic, []Range{{1, 1}}))
				r.want(OK, AppendSettle(nil, 11, []Range{{1, 1}}))
				// A durable is deleted when the definition no longer lists it.
				r.want(OK, AppendDeploy(nil, &statepb.Deploy{Revision: 3, Stores: []*statepb.Store{{Id: 1, Name: "flights"}}}))
				if _, ok := r.m.DurableByName(1, "extra"); ok || len(r.live()) != 0 {
					t.Fatal("the durable or its messages are still there")
				}
			})
		}
	}
}

func TestAdoptDurableRefused(t *testing.T) {
	d := &statepb.Durable{Id: 11, Name: "extra", Kind: 1, Matcher: `{"k":"a"}`}
	r, dynamic, listed := adoptRig(t, &statepb.CreateDurable{Kind: 1}, d)
	command := func(c *statepb.AdoptDurable) []byte {
		if c.Revision == 0 {
			c.Revision = 2
		}
		if c.Store == 0 {
			c.Store = 1
		}
		return AppendAdoptDurable(nil, c)
	}
	if u := r.m.Unplaced(listed); len(u) != 1 || u[0].Conflict == "" {
		t.Fatalf("a durable with another matcher: %+v", u)
	}
	before := r.m.Revision()
	r.want(MatcherMismatch, command(&statepb.AdoptDurable{Durable: d}))
	r.want(KindMismatch, command(&statepb.AdoptDurable{Durable: &statepb.Durable{Id: 11, Name: "extra", Kind: 2}}))
	r.want(InvalidMatcher, command(&statepb.AdoptDurable{Durable: &statepb.Durable{Id: 11, Name: "extra", Kind: 1, Matcher: "{"}}))
	r.want(InvalidName, command(&statepb.AdoptDurable{Durable: &statepb.Durable{Id: 11, Name: "_extra", Kind: 1}}))
	r.want(NameTaken, command(&statepb.AdoptDurable{Durable: standard(11, "audit")}))
	r.want(Stale, command(&statepb.AdoptDurable{Revision: 1, Durable: standard(11, "extra")}))
	r.want(NoSuchStore, command(&statepb.AdoptDurable{Store: 5, Durable: standard(11, "extra")}))
	r.want(Invalid, command(&statepb.AdoptDurable{}))
	r.want(Invalid, command(&statepb.AdoptDurable{Durable: standard(dynamicBit|5, "extra")}))
	r.want(OK, AppendSuspend(nil, 0))
	r.want(Suspended, command(&statepb.AdoptDurable{Durable: standard(11, "extra")}))
	r.want(OK, AppendResume(nil))
	if v := r.durable(dynamic); !v.Dynamic() || v.Pending().Len() != 2 || r.m.Revision() != before {
		t.Fatalf("something was changed: %+v", v.d)
	}
	// Deleted meanwhile: the listed durable is created.
	r.want(OK, AppendDeleteDurable(nil, dynamic))
	if got := r.want(OK, command(&statepb.AdoptDurable{Durable: d})); !got.Created || r.durable(11).Matcher() != `{"k":"a"}` {
		t.Fatalf("%+v", got)
	}
}

// The command is in logs for ever, and versions that do not know it stop at it.
func TestAdoptDurableBytes(t *testing.T) {
	c := AppendAdoptDurable(nil, &statepb.AdoptDurable{Revision: 2, Store: 1, Durable: standard(11, "extra")})
	if want := "\x1e\x08\x02\x10\x01\x1a\x0b\x08\x0b\x12\x05extra\x18\x01"; string(c) != want {
		t.Fatalf("%q, want %q", c, want)
	}
	m := New()
	if _, err := m.Apply(1, 1, 1, [][]byte{{255}}, []uint32{0}, nil); !errors.Is(err, ErrUnknownCommand) {
		t.Fatalf("a command of a newer version: %v", err)
	}
}

// A store that a saved state is loaded into may have adopted durables.
func TestAdoptedDurableIsSaved(t *testing.T) {
	r, _, listed := adoptRig(t, &statepb.CreateDurable{Kind: 2}, &statepb.Durable{Id: 11, Name: "extra", Kind: 2})
	before, err := r.m.Summary()
	if err != nil {
		t.Fatal(err)
	}
	r.want(OK, AppendAdoptDurable(nil, r.m.Unplaced(listed)[0].Adopt))
	after, err := r.m.Summary()
	if err != nil || after.StateHash == before.StateHash || !slices.Equal(idsOf(r.durable(11)), []message.ID{1, 3}) {
		t.Fatalf("%v: %s and %s", err, before.StateHash, after.StateHash)
	}
}

func idsOf(d Durable) (ids []message.ID) {
	d.Pending().Runs(0, ^message.ID(0), func(first message.ID, n uint64) bool {
		for i := range n {
			ids = append(ids, first+message.ID(i))
		}
		return true
	})
	return ids
}
