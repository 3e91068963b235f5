//go:build integration

package integration

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store/statefile"
)

// A leader that hears no majority may have been replaced. It saves only if the client names its service,
// and then says that messages may be missing.
func TestSaveAsksTheMajority(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testSaveAsksTheMajority)
}

func testSaveAsksTheMajority(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	first := leader(t, nodes)
	first.mustPublisher("flights").stored(1, 1, bodies("a", "b", "c"))
	var own string
	for i, n := range nodes {
		name := fmt.Sprintf("main-%d", i+1)
		_, saved, m := n.save(&perdurepb.SaveClusterRequest{Service: name, Online: true})
		if _, messages, _, _ := m.Totals(); messages != 3 || saved.Doubt != "" {
			t.Errorf("service %s saved %d messages, with the doubt %q", name, messages, saved.Doubt)
		}
		if n == first {
			own = name
		}
	}
	for _, n := range nodes {
		if n != first {
			n.stop()
		}
	}
	_, _, err := first.saving(&perdurepb.SaveClusterRequest{Cluster: "main", Online: true})
	if e := reasonOf(t, err); !e.GetRetryable() {
		t.Errorf("without a majority: %v", e)
	}
	if _, saved, _ := first.save(&perdurepb.SaveClusterRequest{Service: own, Online: true}); saved.Doubt == "" {
		t.Error("the state of a service without a majority counts as whole")
	}
}

// A replica without data writes no file, which would count as the newest state.
func TestSaveWithoutData(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSaveWithoutData)
}

func testSaveWithoutData(t *testing.T) {
	n := start(t, testRealm)
	target := n.leads()
	target.Do = func(_ context.Context, f func(*service.Core)) error {
		f(service.New())
		return nil
	}
	err := n.Transfer.States.Save(n.ctx(), target, &perdurepb.SaveClusterRequest{Service: "main-1", Online: true, ToServer: true}, func(*perdurepb.SaveClusterResponse) error { return nil })
	if err == nil || !strings.Contains(fault.Of(err).Text, "has no data yet") || len(n.stateFiles()) > 0 {
		t.Errorf("%v, with the files %q", err, n.stateFiles())
	}
}

// A state with a store too many loads the others. That store is set aside, and can be loaded later.
func TestStartLoadSetsAside(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testStartLoadSetsAside)
}

func testStartLoadSetsAside(t *testing.T) {
	n := start(t, testRealm)
	n.mustPublisher("flights").stored(1, 1, bodies("a", "b"))
	n.mustPublisher("small").stored(1, 1, bodies("c"))
	n.save(&perdurepb.SaveClusterRequest{Online: true, ToServer: true})
	n = afresh(t, []*node{n}, true)[0]
	n.apply(strings.ReplaceAll(testRealm, "small", "other"))
	if ids := served(t, []*node{n}).mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights"}).receive(2); !slices.Equal(ids, []uint64{1, 2}) {
		t.Errorf("received %v", ids)
	}
	status, err := n.admin.Status(n.ctx(), &perdurepb.StatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	old := status.Clusters[0].OldStates
	if len(old) != 1 || !old[0].SetAside || old[0].Messages != 1 {
		t.Fatalf("the status shows %v", old)
	}
	n.wantStates("main.main-1.state.loaded", old[0].File)
	file, err := os.ReadFile(filepath.Join(stateDir(n.config), old[0].File))
	if err != nil {
		t.Fatal(err)
	}
	if m, _, err := statefile.Verify(bytes.NewReader(file), nil); err != nil || len(m.Stores) != 1 {
		t.Fatalf("%+v, %v", m, err)
	}
	n.suspend()
	if loaded, err := n.load(&perdurepb.LoadOpen{Rename: map[string]string{"small": "other"}}, file); err != nil || loaded.Messages != 1 {
		t.Errorf("%v, %v", loaded, err)
	}
}
