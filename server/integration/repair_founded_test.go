//go:build integration

package integration

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
)

// Once the realm is founded, a core server works with any list.
func TestCoreListOnlySaysWhereToLook(t *testing.T) {
	for name, core := range map[string]string{
		"another position": "a=127.0.0.1:1,s1=127.0.0.1:2,s2=127.0.0.1:3",
		"another number":   "s1=127.0.0.1:1,s2=127.0.0.1:2",
		"without it":       "s2=127.0.0.1:2",
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Bubble(t, func(t *testing.T) {
				n := start(t, testRealm)
				n.stop()
				config := n.config
				config.Core = core
				n = open(t, config)
				n.until("it is ready", func() bool { return len(n.Report.Unready()) == 0 && n.Realm.Group().Leads() })
				if id := n.Process.ServerID(); id != 1 {
					t.Errorf("it has id %d", id)
				}
				n.stop()
			})
		})
	}
}

// The directory of one engine is missing, for example because its disk is not mounted.
// The rest of the data directory shows that a copy existed. So the service is fenced.
func TestALostEngineIsNotReplacedByAnEmptyOne(t *testing.T) {
	testnet.Bubble(t, testALostEngineIsNotReplacedByAnEmptyOne)
}

func testALostEngineIsNotReplacedByAnEmptyOne(t *testing.T) {
	config := single(t)
	n := open(t, config)
	n.apply(testRealm)
	n.stop()
	if err := os.RemoveAll(filepath.Join(config.Data, realm.Async.String())); err != nil {
		t.Fatal(err)
	}
	n = open(t, config)
	n.until("the service is fenced", func() bool {
		all := n.Services.All()
		return len(all) == 1 && (errors.Is(all[0].Err, cluster.ErrMayHaveForgotten) || all[0].Group != nil)
	})
	if h := n.Services.All()[0]; h.Group != nil {
		t.Error("an empty copy takes the place of one that is lost")
	}
}
