//go:build integration

package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
)

func TestEachLaterStartSaysThatItIgnoresTheSetup(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newRig(t, 1)
		r.servers[0].Config.SetupDefinitions = ""
		logOfRun := func() string {
			log := must(os.Create(filepath.Join(t.TempDir(), "log")))
			r.log = log
			check(r.start().servers[0].Close(t.Context()))
			check(log.Close())
			return string(must(os.ReadFile(log.Name())))
		}
		const line = "ignores the settings of the setup"
		if log := logOfRun(); strings.Contains(log, line) {
			t.Errorf("the first start has logged:\n%s", log)
		}
		for range 2 {
			if log := logOfRun(); strings.Count(log, line) != 1 || !strings.Contains(log, "perdure user passwd") {
				t.Errorf("a later start has logged:\n%s", log)
			}
		}
		r.servers[0].Config.SetupUser, r.servers[0].Config.SetupPasswordFile = "", ""
		if log := logOfRun(); strings.Contains(log, line) {
			t.Errorf("a start without settings has logged:\n%s", log)
		}
	})
}
