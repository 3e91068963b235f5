//go:build integration

package backup

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
)

// slowDir calls wait before each write to a state file.
type slowDir struct {
	Dir
	wait func()
}

func (d slowDir) Create(ctx context.Context, name string) (Draft, error) {
	f, err := d.Dir.Create(ctx, name)
	if err != nil || !strings.HasSuffix(name, ".state") {
		return f, err
	}
	return slowDraft{f, d.wait}, nil
}

type slowDraft struct {
	Draft
	wait func()
}

func (d slowDraft) Write(b []byte) (int, error) {
	d.wait()
	return d.Draft.Write(b)
}

// inCycle runs a test in a bubble, with a realm whose link mesh is paused during the copy of each of three clusters.
func inCycle(t *testing.T, test func(s *sites, connect func() *client.Client)) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		servers := startServer(t, withLinks("{name: mesh, from: [shop, east, west], to: [shop, east, west]}", "shop", "east", "west"))
		test(&sites{T: t, client: servers.Connect()}, func() *client.Client { return servers.Connect() })
	})
}

func (s *sites) paused(want bool) {
	s.Helper()
	if got := s.drain(); slices.Contains(got, "mesh") != want {
		s.Errorf("links %q are paused; of mesh we want %v", got, want)
	}
}

// No later backup is needed, and no directory.
func TestLinksContinueAfterADeadBackup(t *testing.T) {
	inCycle(t, func(s *sites, connect func() *client.Client) {
		dying, dir := connect(), s.TempDir()
		_, err := CreateIn(s.Context(), dying, slowDir{Dir(dir), sync.OnceFunc(func() {
			s.cross()
			s.paused(true)
			_ = dying.Close(s.Context()) // as a kill does, it leaves no way to resume the link
		})})
		if err == nil {
			s.Fatal("the backup has finished without its client")
		}
		s.paused(true)
		time.Sleep(time.Minute)
		s.wantPaused()
		if got := s.stored("east", "shop"); len(got) != 1 {
			s.Errorf("store east has %q", got)
		}
		page, err := admin.New(s.client).Events(s.Context(), admin.EventsRequest{})
		s.check(err)
		var texts []string
		for _, e := range page.Events {
			if strings.HasPrefix(e.Kind, "link-") {
				texts = append(texts, e.Text)
			}
		}
		want := []string{"link mesh was paused by a backup", "link mesh is no longer paused by a backup, which has died or stands still"}
		if !slices.Equal(texts, want) {
			s.Errorf("the events are %q", texts)
		}
	})
}

func TestLinksContinueWhileTheDiskOfABackupHangs(t *testing.T) {
	inCycle(t, func(s *sites, _ func() *client.Client) {
		_, err := CreateIn(s.Context(), s.client, slowDir{Dir(s.TempDir()), sync.OnceFunc(func() {
			s.paused(true)
			time.Sleep(90 * time.Second)
			s.paused(false)
			s.cross()
		})})
		if !errors.Is(err, Incomplete) {
			s.Errorf("messages have crossed, and the backup says: %v", err)
		}
	})
}

func TestSlowBackupKeepsItsLinksPaused(t *testing.T) {
	inCycle(t, func(s *sites, _ func() *client.Client) {
		dir := s.TempDir()
		_, err := CreateIn(s.Context(), s.client, slowDir{Dir(dir), func() {
			time.Sleep(25 * time.Second)
			s.cross()
			s.paused(true)
		}})
		s.check(err)
		s.wantPaused()
	})
}

// Neither the end of another backup nor an operator ends the pause of a backup. Its own end leaves the pause of an operator.
func TestPausesHaveOwners(t *testing.T) {
	inCycle(t, func(s *sites, _ func() *client.Client) {
		ctx, dir := s.Context(), s.TempDir()
		_, err := CreateIn(ctx, s.client, slowDir{Dir(dir), sync.OnceFunc(func() {
			_, err := Create(ctx, s.client, s.TempDir())
			s.check(err)
			if warnings, err := s.client.Admin().ResumeLink(ctx, "mesh"); err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], "a backup") {
				s.Errorf("the resume gives %q, %v", warnings, err)
			}
			s.paused(true)
			_, err = s.client.Admin().PauseLink(ctx, "mesh")
			s.check(err)
		})})
		s.check(err)
		time.Sleep(time.Minute)
		s.wantPaused("mesh")
	})
}
