package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
)

// PausedLinksFile is in the directory of a backup while [Create] has paused links on servers of release 0.3. If the program
// is killed, the next Create with that directory resumes them. Later servers end the pause by themselves.
const PausedLinksFile = "paused-links.txt"

const (
	pausedHead = "A backup of Perdure has paused these links. If it has ended, run perdure link resume for each:\n"
	// linkPatience bounds each request about a link, and the wait for its streams to end.
	linkPatience = 10 * time.Second
	linkPoll     = 20 * time.Millisecond
)

// pauses pauses links for a backup, and resumes them. A pause only makes a gap unlikely: Backup.LinkGaps has the proof.
// So the backup continues if it cannot pause a link.
//
// It uses holds. Servers of release 0.3 have none, so there it pauses links as an operator does.
type pauses struct {
	admin *client.Admin
	dir   Folder
	holds *holds
	// reusable says that the next backup can use dir, and so resume links. asOperator says that a server has no holds.
	reusable, asOperator bool
	// own are the links that a backup in dir may have paused as an operator. The file lists each before it is paused.
	own []string
	// held are the links that the present copy needs paused.
	held []string
	// failed says why a link could not be paused or resumed. No further pause as an operator is tried then.
	failed error
}

// adopt takes over the pauses of a backup that was killed.
func (p *pauses) adopt(ctx context.Context) error {
	if _, once := p.dir.(usedOnce); once {
		return nil
	}
	text, err := readText(ctx, p.dir, PausedLinksFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	lines, ours := strings.CutPrefix(string(text), pausedHead)
	if !ours {
		return errorf(Occupied, "%s holds something else (%s); give a new directory", p.dir, PausedLinksFile)
	}
	p.own = strings.FieldsFunc(lines, func(r rune) bool { return r == '\n' })
	return nil
}

// record writes the file with own, or removes it if there are none. Like change, it continues after the end of ctx.
func (p *pauses) record(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), linkPatience)
	defer cancel()
	if len(p.own) > 0 {
		err = writeText(ctx, p.dir, PausedLinksFile, pausedHead+strings.Join(p.own, "\n")+"\n")
	} else {
		err = p.dir.Remove(ctx, PausedLinksFile)
	}
	if err != nil {
		return fmt.Errorf("backup: %s: %w", PausedLinksFile, err)
	}
	return nil
}

// hold pauses links, and resumes the others that the backup has paused. It leaves the pauses of operators alone.
func (p *pauses) hold(ctx context.Context, links []string) error {
	if p.failed == nil {
		p.failed = p.resumeExcept(ctx, links) // release tries again
	}
	added := slices.DeleteFunc(slices.Clone(links), func(name string) bool { return slices.Contains(p.held, name) })
	changed := !slices.Equal(links, p.held)
	if p.held = links; changed && !p.asOperator {
		switch err := p.holds.set(ctx, links); {
		case err == nil:
			p.awaitRest(ctx, added)
		case p.reusable && errors.Is(err, client.ErrUnsupported):
			p.holds.release(ctx)
			p.asOperator, added = true, links
		default:
			p.failed = err
		}
	}
	if !p.asOperator || len(added) == 0 || p.failed != nil {
		return nil
	}
	var pairs []client.LinkStatus
	if pairs, p.failed = p.pairs(ctx); p.failed != nil {
		return nil
	}
	for _, name := range added {
		paused := slices.ContainsFunc(pairs, func(l client.LinkStatus) bool { return l.Link == name && l.State == "paused" })
		if paused || ctx.Err() != nil {
			continue
		}
		if err := p.pause(ctx, name); err != nil || p.failed != nil {
			return err
		}
	}
	p.awaitRest(ctx, added)
	return nil
}

// pause pauses one link. It returns only errors of the file.
func (p *pauses) pause(ctx context.Context, name string) error {
	before := p.own
	if !slices.Contains(p.own, name) {
		p.own = append(p.own, name)
	}
	if err := p.record(ctx); err != nil {
		p.own = before
		return err
	}
	err := change(ctx, p.admin.PauseLink, name)
	if p.failed = err; errors.Is(err, client.ErrPermissionDenied) { // after other errors, the link may be paused
		p.own = before
		return p.record(ctx)
	}
	return nil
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

// release resumes all links that the backup has paused, also after ctx has ended.
func (p *pauses) release(ctx context.Context) error {
	p.held = nil
	p.holds.release(ctx)
	return p.resumeExcept(ctx, nil)
}

// resumeExcept resumes the links that the backup has paused, except for some. It stops at the first link that it cannot
// resume. It writes the file last, so that a folder which does not answer keeps no link paused.
func (p *pauses) resumeExcept(ctx context.Context, keep []string) (err error) {
	before := len(p.own)
	for _, name := range slices.Clone(p.own) {
		if slices.Contains(keep, name) {
			continue
		}
		if err = change(ctx, p.admin.ResumeLink, name); err != nil {
			err = fmt.Errorf("the backup may have left links paused; run perdure link resume for %s: %w", strings.Join(p.own, ", "), err)
			break
		}
		p.own = slices.DeleteFunc(p.own, func(o string) bool { return o == name })
	}
	if len(p.own) < before {
		err = errors.Join(err, p.record(ctx))
	}
	return err
}

// change pauses or resumes a link, unless it was deleted. The end of ctx does not interrupt it: a pause that is
// still on its way could otherwise take effect after the request that ends it.
func change(ctx context.Context, do func(context.Context, string) ([]string, error), link string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), linkPatience)
	defer cancel()
	if _, err := do(ctx, link); !errors.Is(err, client.ErrNoSuchLink) {
		return err
	}
	return nil
}
