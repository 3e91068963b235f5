package devcmd

import (
	"context"
	"fmt"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/fleet"
)

// fencedAdvice follows the warning that a cluster has lost its majority. It is about the other
// clusters.
const fencedAdvice = "clusters with a majority continue, and perdure backup DIR copies them"

// tolerate decides whether a dev continues with fenced services. It returns an error if no cluster
// has a majority left.
func (d *dev) tolerate(ctx context.Context, e *fleet.FencedServers) error {
	if e.Most {
		list, err := d.health(ctx)
		if err != nil {
			return err
		}
		lost := 0
		for _, h := range list {
			if h.lost {
				lost++
			}
		}
		if d.someLost = lost > 0; lost == len(list) {
			return cli.Failuref("MAY_HAVE_FORGOTTEN", "%w; no cluster has a majority left: to start again, choose another --data, or remove %s", e, d.dir)
		}
	}
	for _, f := range e.Fenced {
		d.say("warning: %s", fencedWarning(f))
	}
	return nil
}

func fencedWarning(e *fleet.FencedError) string { return fmt.Sprintf("%v; %s", e, fencedAdvice) }
