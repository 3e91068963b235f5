//go:build versions

package versions

import (
	"errors"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// Requests are refused while a server of the cluster runs release 0.1.0, whether it leads or not.
func TestRequestBesideFirstRelease(t *testing.T) {
	mixes(t, "0.1.0")
	both(t)
	f := prepare(t, *newProgram)
	f.Nodes[0].Program = programOf("0.1.0")
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "main"}))
	refused := func() {
		t.Helper()
		_, err := f.Client().Request(within(t, time.Minute), "main", &message.Message{Body: []byte("x")})
		t.Log(err)
		if !errors.Is(err, client.ErrUnsupported) || errors.Is(err, client.ErrOutcomeUnknown) {
			t.Errorf("%v, want ErrUnsupported", err)
		}
	}
	refused()
	old := f.Nodes[0]
	if f.Leader("main") == old {
		old.Stop()
		old.Start()
		old.Ready()
	} else {
		f.AwaitIdentical("main")
		run(t, *newProgram, f, "cluster", "lead", "main", "main-1")
	}
	refused()
}
