//go:build integration

package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// sites is a realm with links. Each message has the name of its first store, and a number.
type sites struct {
	*testing.T
	client *client.Client
	sent   int
}

func (s *sites) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// drain waits until only paused links have a backlog, and returns their names. It looks twice, because a message
// can move to a pair that the first look has passed.
func (s *sites) drain() (paused []string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), 2*time.Minute)
	defer cancel()
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for calm := 0; calm < 2; <-poll.C {
		pairs, err := s.client.Admin().Links(ctx)
		s.check(errors.Join(err, ctx.Err()))
		calm, paused = calm+1, nil
		for _, l := range pairs {
			if l.State == "paused" {
				paused = append(paused, l.Link)
			} else if l.FromServer == "" || l.Backlog > 0 {
				calm = 0
			}
		}
	}
	return slices.Compact(paused)
}

// cross publishes a message to each source, and waits until the links that run have forwarded it.
func (s *sites) cross() {
	s.Helper()
	for _, store := range []string{"shop", "east", "west"} {
		p, err := s.client.Publisher(s.Context(), store)
		s.check(err)
		s.sent++
		_, err = p.Publish(s.Context(), &message.Message{Body: fmt.Appendf(nil, "%s %d", store, s.sent)})
		s.check(errors.Join(err, p.Close(s.Context())))
	}
	s.drain()
}

// stored returns the messages of an origin in a store.
func (s *sites) stored(store, origin string) (bodies []string) {
	s.Helper()
	for m, err := range s.client.Browse(s.Context(), store, client.OfDurable("keep")) {
		s.check(err)
		if body := string(m.Body()); strings.HasPrefix(body, origin) {
			bodies = append(bodies, body)
		}
	}
	return bodies
}

// backUp makes a backup, and calls between after the copy of each cluster.
func (s *sites) backUp(ctx context.Context, dir string, between func(cluster string)) (*Manifest, error) {
	return Create(ctx, s.client, dir, WithProgress(func(p Progress) {
		if p.Ended {
			between(p.Cluster)
		}
	}))
}

func (s *sites) wantPaused(want ...string) {
	s.Helper()
	if got := s.drain(); !slices.Equal(got, want) {
		s.Errorf("links %q are paused, want %q", got, want)
	}
}

// Messages cross between the copies of the clusters. The restored realm has each of them once, or the backup has a gap.
func TestLinks(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testLinks)
}

func testLinks(t *testing.T) {
	const links = "{name: up, from: shop, to: hq}, {name: onward, from: hq, to: east, relay: true}, {name: mesh, from: [east, west], to: [east, west]}"
	definition := withLinks(links, "hq", "east", "west", "shop")
	servers := startServer(t, definition)
	const password = "correct horse"
	s := &sites{T: t, client: servers.Connect(client.WithCredentials(client.Password("saver", password)))}
	ctx, admin := t.Context(), admin.New(s.client)
	s.cross()

	dir := t.TempDir()
	m, err := s.backUp(ctx, dir, func(string) { s.cross() })
	s.check(err)
	if m.Clusters[0].Name != "hq" || m.Format != newestFormat {
		t.Errorf("the manifest is %+v", m)
	}
	s.wantPaused()
	b, err := Read(dir)
	s.check(err)
	fresh := &sites{T: t, client: startServer(t, "").Connect()}
	for range 2 { // links have used clusters before the second time
		_, err = b.Restore(ctx, fresh.client)
		s.check(err)
		fresh.drain()
	}
	for _, p := range [][3]string{{"shop", "shop", "hq"}, {"shop", "hq", "east"}, {"east", "east", "west"}, {"west", "west", "east"}} {
		from, to := fresh.stored(p[1], p[0]), fresh.stored(p[2], p[0])
		if len(from) == 0 || len(to) < len(from) || !slices.Equal(to[:len(from)], from) || len(slices.Compact(slices.Sorted(slices.Values(to)))) < len(to) {
			t.Errorf("store %s has %q, and store %s has %q", p[1], from, p[2], to)
		}
	}
	if _, err := b.Restore(ctx, s.client); !errors.Is(err, NotEmpty) {
		t.Errorf("over live data: %v", err)
	}

	// An interrupted backup resumes its own pauses, and not those of an operator.
	_, err = admin.PauseLink(ctx, "onward")
	s.check(err)
	interrupted, interrupt := context.WithCancel(ctx)
	defer interrupt()
	dir = t.TempDir()
	if _, err := s.backUp(interrupted, dir, func(string) {
		if slices.Contains(s.drain(), "mesh") {
			interrupt()
		}
	}); !errors.Is(err, context.Canceled) {
		t.Fatalf("interrupted: %v", err)
	}
	s.wantPaused("onward")
	_, err = admin.ResumeLink(ctx, "onward")
	s.check(err)

	// A user who may not pause links gets a backup, and the files show its gaps.
	_, err = admin.AddUser(ctx, "saver", password)
	s.check(err)
	_, err = admin.ApplyRealm(ctx, []byte(definition+`
security:
  users:
    - {name: saver, allow: [{may: [write-realm]}, {may: [administer], clusters: [hq, east, west, shop]}, {may: [publish], endpoints: ['*']}]}
`), "realm.yaml")
	s.check(err)
	dir = t.TempDir()
	if _, err = s.backUp(ctx, dir, func(string) { s.cross() }); !errors.Is(err, Incomplete) {
		t.Fatalf("without pauses: %v", err)
	}
	s.wantPaused()
	b, err = Read(dir)
	s.check(err)
	want := []string{"link mesh: store west lacks messages of store east", "the backup could not pause links"}
	if gaps := b.Manifest.Gaps(); !slices.EqualFunc(gaps, want, strings.HasPrefix) || b.Manifest.Format != newestFormat {
		t.Errorf("format %d has the gaps %q, want %q", b.Manifest.Format, gaps, want)
	}
}
