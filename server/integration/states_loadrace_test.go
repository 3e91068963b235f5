//go:build integration

package integration

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/states"
)

// leads returns the service that leads cluster main, into which a state is loaded.
func (n *node) leads() *states.Target {
	n.t.Helper()
	t, err := n.Finder.ClusterTarget("main")
	if err != nil {
		n.t.Fatal(err)
	}
	return n.Transfer.StateTarget(t.Cluster, t.Service)
}

// loadHere loads a file into cluster main without a connection. It calls begun when the
// load has begun, and ends the load if begun returns an error.
func (n *node) loadHere(t *states.Target, open *perdurepb.LoadOpen, file []byte, begun func() error) (loaded *perdurepb.StateLoaded, err error) {
	left := 2 // the client sends the file twice
	receive := func() (*perdurepb.LoadClusterRequest, error) {
		if left == 0 {
			return nil, io.EOF
		}
		left--
		return &perdurepb.LoadClusterRequest{Chunk: file, End: true}, nil
	}
	err = n.Transfer.States.Load(n.ctx(), t, open, receive, func(m *perdurepb.LoadClusterResponse) error {
		if m.Verified != nil {
			return begun()
		}
		loaded = m.Loaded
		return nil
	})
	return loaded, err
}

// A client publishes after a load found the cluster empty and before it suspends the
// cluster. The load does not replace the confirmed messages, and the cluster continues.
func TestLoadReplacesNothingConfirmed(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLoadReplacesNothingConfirmed)
}

func testLoadReplacesNothingConfirmed(t *testing.T) {
	n, _ := used(t)
	file, _, _ := n.save(&perdurepb.SaveClusterRequest{})
	other := start(t, testRealm)
	target, looked, published, ended := other.leads(), make(chan struct{}), make(chan struct{}), make(chan error, 1)
	do := target.Do
	target.Do = func(ctx context.Context, f func(*service.Core)) error {
		err := do(ctx, f)
		close(looked)
		<-published
		return err
	}
	go func() {
		_, err := other.loadHere(target, &perdurepb.LoadOpen{Replace: true}, file, func() error { return nil })
		ended <- err
	}()
	<-looked
	other.mustPublisher("flights").stored(1, 1, bodies("precious"))
	close(published)
	e := wantReason(t, fault.Of(<-ended), perdurepb.Reason_REASON_NOT_EMPTY)
	if !strings.Contains(e.Message, "perdure cluster suspend main") {
		t.Errorf("nothing says what to do: %s", e.Message)
	}
	other.nothingLoaded()
	other.wantSuspended(false)
	other.mustPublisher("flights").stored(1, 1, bodies("more"))
	if ids := other.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights"}).receive(2); ids[0] != 1 {
		t.Errorf("received %v", ids)
	}
}

// An interrupted load with --replace into an empty cluster also continues.
func TestLoadWithReplaceGoesOn(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLoadWithReplaceGoesOn)
}

func testLoadWithReplaceGoesOn(t *testing.T) {
	n, _ := used(t)
	file, _, _ := n.save(&perdurepb.SaveClusterRequest{})
	other := start(t, testRealm)
	gone := errors.New("the client is gone")
	if _, err := other.loadHere(other.leads(), &perdurepb.LoadOpen{Replace: true}, file, func() error { return gone }); !errors.Is(err, gone) {
		t.Fatalf("the first load ends with %v", err)
	}
	other.wantSuspended(true)
	if loaded, err := other.load(&perdurepb.LoadOpen{Replace: true}, file); err != nil || loaded.Messages != 6 {
		t.Errorf("%v (%v)", loaded, err)
	}
	if id := other.last("flights"); id.Epoch() == 0 || id.Counter() != 0 {
		t.Errorf("its last id is %v", id)
	}
}

// last returns the last id of a store of cluster main.
func (n *node) last(name string) (id message.ID) {
	n.t.Helper()
	if err := n.Services.All()[0].Group.Do(n.ctx(), func(cluster.Now) {
		st, _ := n.Services.All()[0].Core.StoreByName(name)
		id = st.LastID()
	}); err != nil {
		n.t.Fatal(err)
	}
	return id
}

// A client that is killed before it hears that its load was committed repeats the load.
// As long as the cluster was not resumed, the state is not loaded again.
func TestLoadRepeated(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLoadRepeated)
}

func testLoadRepeated(t *testing.T) {
	n, _ := used(t)
	file, _, manifest := n.save(&perdurepb.SaveClusterRequest{})
	want := func(n *node, open *perdurepb.LoadOpen, before, resumed bool) {
		t.Helper()
		if l, err := n.load(open, file); err != nil || l.Before != before || l.Resumed != resumed || l.StateHash != manifest.StateHash {
			t.Fatalf("loaded %v (%v), want before %v, resumed %v", l, err, before, resumed)
		}
	}
	for _, replace := range []bool{false, true} {
		other := start(t, testRealm)
		if replace {
			other.mustPublisher("flights").stored(1, 1, bodies("x"))
			other.suspend()
		}
		want(other, &perdurepb.LoadOpen{Replace: replace}, false, false)
		last := other.last("flights")
		want(other, &perdurepb.LoadOpen{Replace: replace, DryRun: true}, true, false)
		want(other, &perdurepb.LoadOpen{Replace: replace}, true, false)
		if now := other.last("flights"); now != last || last.Epoch() == 0 {
			t.Errorf("replace %v: the last id is %v, and was %v", replace, now, last)
		}
		other.wantSuspended(true)
		other.resume()
		other.suspend() // the pending messages may have changed, so this is another load
		_, err := other.load(&perdurepb.LoadOpen{}, file)
		wantReason(t, err, perdurepb.Reason_REASON_NOT_EMPTY)
		want(other, &perdurepb.LoadOpen{Replace: true}, false, false)
		if now := other.last("flights"); now.Epoch() != last.Epoch()+1 {
			t.Errorf("replaced again: the last id is %v, and was %v", now, last)
		}
	}

	other := start(t, testRealm)
	named := &perdurepb.LoadOpen{Load: 77}
	want(other, named, false, false)
	want(other, named, true, false)
	other.resume()
	want(other, named, true, true)
	other.mustPublisher("flights").stored(1, 1, bodies("x"))
	_, err := other.load(named, file)
	if e := wantReason(t, err, perdurepb.Reason_REASON_NOT_EMPTY); !strings.Contains(e.Message, `"flights"`) {
		t.Error(e.Message)
	}
	other.wantSuspended(false)
}

// Two clients load the same file at the same time. The second one to finish is told that the state
// was loaded already.
func TestLoadOfTwo(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLoadOfTwo)
}

func testLoadOfTwo(t *testing.T) {
	n, _ := used(t)
	file, _, _ := n.save(&perdurepb.SaveClusterRequest{})
	other := start(t, testRealm)
	target := other.leads()
	second, err := other.loadHere(target, &perdurepb.LoadOpen{}, file, func() error {
		first, err := other.loadHere(target, &perdurepb.LoadOpen{}, file, func() error { return nil })
		if err == nil && first.Before {
			err = errors.New("the first load finds that the state was loaded before")
		}
		return err
	})
	if err != nil || !second.Before {
		t.Errorf("the second load ends with %v, %v", second, err)
	}
}
