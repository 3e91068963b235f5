package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

const (
	// linkPatience bounds each request about a link, and the wait for its streams to end.
	linkPatience = 10 * time.Second
	linkPoll     = 20 * time.Millisecond
)

// pauses pauses links for a backup, and resumes them. A pause only makes a gap unlikely: Backup.LinkGaps has the proof.
// So the backup continues if it cannot pause a link.
type pauses struct {
	admin  *admin.Client
	holds  *holds
	held   []string // the links that the present copy needs paused
	failed error    // why a link could not be paused
}

// hold pauses links, and resumes the others that the backup has paused. It leaves the pauses of operators alone.
func (p *pauses) hold(ctx context.Context, links []string) {
	if slices.Equal(links, p.held) {
		return
	}
	added := slices.DeleteFunc(slices.Clone(links), func(name string) bool { return slices.Contains(p.held, name) })
	p.held = links
	if err := p.holds.set(ctx, links); err != nil {
		p.failed = err
		return
	}
	p.awaitRest(ctx, added)
}

// reason returns the text of failed.
func (p *pauses) reason() string {
	if answered, ok := errors.AsType[*client.Error](p.failed); ok {
		return why(p.failed, answered)
	}
	return p.failed.Error()
}

// awaitRest waits until the messages that were on their way have arrived, or until its patience ends. A source without a
// leader sends none.
func (p *pauses) awaitRest(ctx context.Context, links []string) {
	ctx, cancel := context.WithTimeout(ctx, linkPatience)
	defer cancel()
	busy := func(l client.LinkStatus) bool {
		return slices.Contains(links, l.Link) && l.State != "unknown" && (l.State != "paused" || l.ToServer != "")
	}
	for len(links) > 0 {
		if pairs, err := p.pairs(ctx); err == nil && !slices.ContainsFunc(pairs, busy) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(linkPoll):
		}
	}
}

func (p *pauses) pairs(ctx context.Context) ([]client.LinkStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, linkPatience)
	defer cancel()
	return p.admin.Links(ctx)
}
