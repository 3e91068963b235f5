//go:build integration

package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

const mesh = `
realm: r
links: [{name: mesh, from: [a, b], to: [a, b]}]
clusters:
  - {name: a, services: [{name: a-1, server: s1}], stores: [{name: a, endpoint: true, durables: [{name: d, type: standard}]}]}
  - {name: b, services: [{name: b-1, server: s1}], stores: [{name: b}]}
`

func start(t *testing.T) (*Place, *client.Client) {
	p := must(Open(filepath.Join(t.TempDir(), "place"), nil))
	must(0, p.Prepare(t.Context()))
	return p, apitest.Start(t, 1, mesh)[0].Connect()
}

func want(t *testing.T, p *Place, states string) {
	t.Helper()
	var got []string
	for _, e := range must(p.List(t.Context())) {
		number, _, _ := parseName(e.Name)
		got = append(got, fmt.Sprint(number, " ", e.State))
	}
	if strings.Join(got, ", ") != states {
		t.Fatalf("the place has %q, want %s", got, states)
	}
}

func TestSeries(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSeries)
}

func testSeries(t *testing.T) {
	p, c := start(t)
	ctx := t.Context()
	must(backup.Create(ctx, c, filepath.Join(p.String(), "mine")))
	must(0, os.MkdirAll(filepath.Join(p.String(), "photos", "2026"), 0o700))
	for _, cluster := range []string{"a", "b"} { // their clocks stand still, so all backups have the same states
		must(admin.New(c).SuspendCluster(ctx, cluster))
	}
	var added []*Added
	for range 3 {
		added = append(added, must(p.Add(ctx, c, 2)))
	}
	want(t, p, "0 good, 2 good, 3 good")

	interrupted, interrupt := context.WithCancel(ctx)
	defer interrupt()
	if a, err := p.Add(interrupted, c, 1, backup.WithProgress(func(backup.Progress) { interrupt() })); a != nil || !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted: %+v, %v", a, err)
	}
	if names := must(p.in.Folders(ctx)); len(names) != 4 {
		t.Errorf("the place has the folders %q", names)
	}

	must(0, os.Truncate(filepath.Join(added[2].Dir, "b.state"), 1))
	want(t, p, "0 good, 2 good, 3 damaged")
	if chosen := must(p.Choose(ctx)); chosen.Dir != added[1].Dir || len(chosen.Passed) != 1 { // both have the same states
		t.Errorf("chosen: %+v", chosen)
	}
	must(p.Add(ctx, c, 2))
	want(t, p, "0 good, 2 good, 3 damaged, 4 good")
	if err := must(Open(added[1].Dir, nil)).Prepare(ctx); !errors.Is(err, backup.Occupied) {
		t.Errorf("a series within a backup: %v", err)
	}

}

// Only a restored realm may continue the series of another one. That one may continue too, because the copy may be a rehearsal.
func TestSecondRealm(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		p, first := start(t)
		ctx := t.Context()
		dir := must(p.Add(ctx, first, 1)).Dir
		_, used := start(t)
		must(used.Publish(ctx, "a", &message.Message{Body: []byte("one")}))
		if a, err := p.Add(ctx, used, 1); a != nil || !errors.Is(err, ErrOtherRealm) {
			t.Errorf("another realm has added %+v: %v", a, err)
		}
		_, partly := start(t)
		must(admin.New(partly).LoadCluster(ctx, "a", admin.LoadRequest{Open: func() (io.ReadCloser, error) { return os.Open(filepath.Join(dir, "a.state")) }}))
		must(0, admin.New(partly).ResumeCluster(ctx, "a"))
		if a, err := p.Add(ctx, partly, 1); a != nil || !errors.Is(err, ErrOtherRealm) {
			t.Errorf("a realm that has loaded one cluster has added %+v: %v", a, err)
		}
		_, restored := start(t)
		must(must(backup.Read(dir)).Restore(ctx, restored))
		must(admin.New(restored).SuspendCluster(ctx, "b"))
		if a, err := p.Add(ctx, restored, 1); a != nil || !errors.Is(err, ErrOtherRealm) {
			t.Errorf("as during a restore, the realm has added %+v: %v", a, err)
		}
		must(0, admin.New(restored).ResumeCluster(ctx, "b"))
		successor := must(p.Add(ctx, restored, 1))
		if chosen := must(p.Choose(ctx)); chosen.Dir != successor.Dir {
			t.Errorf("after a restore, the choice is %s", chosen.Dir)
		}
		must(p.Add(ctx, first, 2))
		for _, choose := range []func(context.Context) (*Choice, error){p.Choose, p.Newest} {
			_, err := choose(ctx)
			undecided, ok := errors.AsType[*UndecidedError](err)
			if !ok || !undecided.TwoRealms || undecided.Backups[1].Dir != successor.Dir {
				t.Errorf("with two realms side by side: %v", err)
			}
		}
		var last *Added
		must(p.Add(ctx, first, 1, backup.WithProgress(func(backup.Progress) {
			if last == nil { // it must not delete the backup that is being written
				last = must(p.Add(ctx, restored, 1))
			}
		})))
		if e := must(p.OtherRealm(ctx, last.Dir)); e == nil || !strings.HasPrefix(e.Name, "000004") {
			t.Errorf("the backup of the other realm is %+v", e)
		}
		want(t, p, "4 good, 5 good")
	})
}

func TestSiteThatHasMissedAPromotion(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		p, c := start(t)
		own := must(p.Add(t.Context(), c, 1)).Dir
		promoted := own[:len(own)-8] + "p1-00000000"
		must(0, os.Rename(own, promoted))
		if a, err := p.Add(t.Context(), c, 1); a != nil || !strings.Contains(fmt.Sprint(err), "have missed that") {
			t.Errorf("added %+v: %v", a, err)
		}
		want(t, p, "1 good")
		// It may have looked at the place before the promoted site began.
		id := must(c.Admin().Status(t.Context())).RealmID
		if doomed := surplus([]*Entry{{Name: filepath.Base(own), State: Good}, {Name: filepath.Base(promoted), State: Good}}, id, 1); len(doomed) > 0 {
			t.Errorf("it deletes %s", doomed[0].Name)
		}
	})
}

// denying is a directory in which one folder belongs to another user.
type denying struct {
	storage
	name string
}

type deniedFolder struct{ backup.Folder }

func (deniedFolder) Files(context.Context) (map[string]int64, error) { return nil, os.ErrPermission }

func (d denying) Folder(name string) backup.Folder {
	if name == d.name {
		return deniedFolder{d.storage.Folder(name)}
	}
	return d.storage.Folder(name)
}

func TestBadFoldersDoNotEndTheSeries(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		p, c := start(t)
		ctx := t.Context()
		must(0, os.MkdirAll(filepath.Join(must(p.Add(ctx, c, 9)).Dir, "of a file server", "index"), 0o700))
		must(p.Add(ctx, c, 9))
		ours := &Place{in: denying{p.in, filepath.Base(must(p.Add(ctx, c, 9)).Dir)}}
		if last := must(ours.Recent(ctx))[1]; !strings.HasPrefix(last.Name, "000002") {
			t.Errorf("the last good one is %s", last.Name)
		}
		if chosen, err := ours.Choose(ctx); !errors.Is(err, os.ErrPermission) {
			t.Errorf("chosen: %+v: %v", chosen, err)
		}
		want(t, ours, "1 good, 2 good, 3 unreadable")
		a, _ := ours.Add(ctx, c, 1)
		if !slices.ContainsFunc(a.Deleted, func(name string) bool { return strings.HasPrefix(name, "000002") }) || must(ours.Recent(ctx))[0].Dir != a.Dir {
			t.Errorf("added %+v", a)
		}
	})
}

func TestNamedBackups(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		p, c := start(t)
		for _, day := range []string{"wed", "thu"} {
			must(backup.Create(t.Context(), c, filepath.Join(p.String(), day)))
			time.Sleep(2 * time.Second)
		}
		if list := must(p.List(t.Context())); list[1].Name != "thu" {
			t.Errorf("the newest is %s", list[1].Name)
		}
		if _, err := p.Choose(t.Context()); !strings.Contains(fmt.Sprint(err), "perdure backup ls") {
			t.Error(err)
		}
	})
}

// One writer stalls at each of its steps, while another makes a whole backup. Both keep only one.
func TestTwoWriters(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTwoWriters)
}

func testTwoWriters(t *testing.T) {
	p, c := start(t)
	ctx := t.Context()
	for stall := 1; ; stall++ {
		steps := 0
		var second *Added
		slow := &Place{in: stalling{p.in, func() {
			if steps++; steps == stall {
				second, _ = p.Add(ctx, c, 1)
			}
		}}}
		first, err := slow.Add(ctx, c, 1)
		if steps < stall {
			if stall < 10 || err != nil {
				t.Errorf("alone, after %d steps: %v", steps, err)
			}
			break
		}
		if first == nil && !errors.Is(err, errDisplaced) {
			t.Errorf("at step %d, the slow writer fails with %v", stall, err)
		}
		if first != nil && first.Dir != second.Dir && err == nil {
			if e := must(describe(ctx, "", backup.Dir(first.Dir))); e != nil && e.State == Damaged {
				t.Errorf("at step %d, the slow writer calls its damaged backup finished", stall)
			}
		}
		b := must(p.Choose(ctx))
		if dir := b.Dir; second == nil || b.Verify(ctx) != nil || dir != second.Dir && (first == nil || dir != first.Dir) {
			t.Fatalf("at step %d, %+v and %+v leave %s: %v", stall, first, second, dir, err)
		}
	}
	if names := must(p.in.Folders(ctx)); len(names) != 1 {
		t.Errorf("the place has the folders %q", names)
	}
}

// stalling calls step before each folder that a writer uses, and before each change.
type stalling struct {
	storage
	step func()
}

func (s stalling) Folder(name string) backup.Folder {
	s.step()
	return stallingFolder{s.storage.Folder(name), s.step}
}

type stallingFolder struct {
	backup.Folder
	step func()
}

// Create lets the folder appear with its first file, as in a bucket.
func (f stallingFolder) Create(ctx context.Context, name string) (backup.Draft, error) {
	return &stallingDraft{ctx: ctx, in: f, name: name}, nil
}

func (f stallingFolder) Files(ctx context.Context) (map[string]int64, error) {
	files, _ := f.Folder.Files(ctx)
	return files, nil
}

func (f stallingFolder) Remove(ctx context.Context, name string) error {
	f.step()
	return f.Folder.Remove(ctx, name)
}

type stallingDraft struct {
	strings.Builder
	ctx  context.Context
	in   stallingFolder
	name string
}

func (d *stallingDraft) Restart() error { d.Reset(); return nil }

func (d *stallingDraft) Discard() error { return nil }

func (d *stallingDraft) Commit() error {
	d.in.step()
	return errors.Join(makeFolder(d.in.Folder), os.WriteFile(filepath.Join(d.in.String(), d.name), []byte(d.String()), 0o600))
}
