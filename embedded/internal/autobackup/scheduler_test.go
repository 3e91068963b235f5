//go:build integration

package autobackup

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server"
	"github.com/perdure/perdure/server/inproc"
)

const every = 20 * time.Second

// scheduled is a server with a schedule.
type scheduled struct {
	*apitest.Node
	gateway   *server.Gateway
	scheduler *scheduler
}

func start(t *testing.T, count int, place string, changes ...func(*server.Config)) (nodes []*scheduled) {
	for _, prepared := range apitest.InMemory(t, count) {
		n := &scheduled{Node: prepared}
		n.Config.BackupTo, n.Config.BackupEvery, n.Config.BackupKeep = place, every, 2
		for _, change := range changes {
			change(&n.Config)
		}
		open := func(host *inproc.Host, plan inproc.BackupPlan) inproc.Backups {
			n.scheduler = Options{}.Open(host, plan).(*scheduler)
			return n.scheduler
		}
		n.Open(server.Network{Backups: open, API: func(g *server.Gateway) http.Handler {
			n.gateway = g
			return http.NotFoundHandler()
		}})
		nodes = append(nodes, n)
	}
	for _, n := range nodes {
		n.AwaitReady()
	}
	return nodes
}

func definition(servers int) string {
	var services []string
	for i := 1; i <= servers; i++ {
		services = append(services, fmt.Sprintf("{name: m%d, server: s%[1]d}", i))
	}
	return "realm: r\nclusters: [{name: main, services: [" + strings.Join(services, ", ") + "], stores: [{name: s, durables: [{name: d, type: standard}]}]}]\n" +
		"endpoints: [{name: s, store: s}]\n"
}

// intervals waits until the middle of a later interval.
func intervals(n time.Duration) {
	time.Sleep(time.Until(time.Now().Truncate(every).Add(n*every + every/2)))
}

// want compares the numbers of the backups, which must all be good.
func want(t *testing.T, place string, numbers ...int) []*backups.Entry {
	t.Helper()
	list := apitest.Must(apitest.Must(backups.Open(place, nil)).List(t.Context()))
	if !slices.EqualFunc(list, numbers, func(e *backups.Entry, n int) bool {
		return e.State == backups.Good && strings.HasPrefix(e.Name, fmt.Sprintf("%06d-", n))
	}) {
		t.Fatalf("the place has %s, want %v", apitest.Must(json.Marshal(list)), numbers)
	}
	return list
}

// wantProblem looks for the beginning of a problem in the status of the realm.
func wantProblem(t *testing.T, n *scheduled, text string) {
	t.Helper()
	if got := apitest.Must(n.Connect().Admin().Status(t.Context())).Problems; !slices.ContainsFunc(got, func(p string) bool { return strings.HasPrefix(p, text) }) {
		t.Errorf("the status has the problems %q, want %q", got, text)
	}
}

// The realm has permissions, and grants the servers none.
func TestServersShareTheWork(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testServersShareTheWork)
}

func testServersShareTheWork(t *testing.T) {
	place := filepath.Join(t.TempDir(), "place")
	nodes := start(t, 3, place)
	intervals(1)
	apitest.Must(admin.New(nodes[0].Connect()).AddUser(t.Context(), "root", "correct horse"))
	nodes[0].Apply(definition(3)+"security: {users: [{name: root, allow: [{may: [write-realm]}]}]}\n", client.WithCredentials(client.Password("root", "correct horse")))
	intervals(2)
	last := want(t, place, 2, 3)[1]
	for _, n := range nodes {
		if s := n.gateway.Backups(); s.LastGood == nil || s.LastGood.Dir != last.Dir || s.LastGood.Bytes != last.Bytes || s.Failure != "" {
			t.Errorf("%s reports %+v", n.Config.Name, s)
		}
	}
	if apitest.Must(backup.Read(last.Dir)).Manifest.Users == nil {
		t.Error("the backup has no users")
	}
	nodes[0].Kill()
	intervals(1)
	want(t, place, 3, 4)

	apitest.Must(0, os.Rename(place, place+".away"))
	apitest.Must(0, os.WriteFile(place, nil, 0o600))
	intervals(1)
	if s := nodes[1].gateway.Backups(); !strings.Contains(s.Failure, place) || s.LastGood == nil {
		t.Errorf("without its place, s2 reports %+v", s)
	}
	apitest.Must(0, os.Remove(place))
	apitest.Must(0, os.Rename(place+".away", place))
	intervals(1)
	if s := nodes[1].gateway.Backups(); s.Failure != "" || time.Since(s.LastGood.Made) > every {
		t.Errorf("s2 still reports %+v", s)
	}
}

// New servers with the old settings must not put an empty backup before the one that they need.
func TestNewServersAwaitTheRestore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testNewServersAwaitTheRestore)
}

func testNewServersAwaitTheRestore(t *testing.T) {
	place, ctx := t.TempDir(), t.Context()
	old := start(t, 1, place)[0]
	intervals(1)
	old.Apply(definition(1))
	p := apitest.Must(old.Connect().Publisher(ctx, "s"))
	apitest.Must(p.Publish(ctx, &message.Message{Body: []byte("one")}))
	apitest.Must(0, p.Close(ctx))
	s := apitest.Must(old.Connect().Subscribe(ctx, "s", client.Durable("d")))
	apitest.Must(0, apitest.Must(s.Receive(ctx)).Ack()) // a backup without messages still has users, durables and ids
	apitest.Must(0, s.Drain(ctx))
	intervals(1)
	old.Kill()

	fresh := start(t, 1, place)[0]
	intervals(1)
	wantProblem(t, fresh, "the backup schedule of server s1 has failed: "+place+": it has the backups of another realm; run perdure restore")
	fresh.Apply(definition(1))
	intervals(2)
	last := want(t, place, 1, 2)[1]
	if s := fresh.gateway.Backups(); !strings.Contains(s.Failure, "run perdure restore") || s.LastGood != nil {
		t.Errorf("before the restore: %+v", s)
	}
	apitest.Must(apitest.Must(last.Read(ctx)).Restore(ctx, fresh.Connect()))
	intervals(3)
	list := apitest.Must(apitest.Must(backups.Open(place, nil)).List(ctx))
	if s := fresh.gateway.Backups(); len(list) != 4 || list[1].Dir != last.Dir || s.LastGood == nil || s.LastGood.Dir != list[3].Dir || s.Failure != "" {
		t.Errorf("after the restore, the server reports %+v, and the place has %s", s, apitest.Must(json.Marshal(list)))
	}
}

// A call to a disk that hangs ignores its context. The test puts a scheduler into that state: it has the turn, and never ends.
func TestServerWhoseDiskHangs(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		place := t.TempDir()
		nodes := start(t, 3, place)
		hung := nodes[0].scheduler
		hung.Stop()
		hung.ended = make(chan struct{})
		hung.claimed.Store(new(time.Now()))
		nodes[1].Apply(definition(3))
		intervals(2)
		want(t, place)
		time.Sleep(leastTurn)
		intervals(1)
		if s := nodes[1].gateway.Backups(); s.LastGood == nil {
			t.Errorf("another server reports %+v", s)
		}
		time.Sleep(leastTurn)
		wantProblem(t, nodes[1], "the backup schedule of server s1 has failed: the backup to "+place)
		hung.Stop() // a server must be able to stop
	})
}

// The realm grants the servers nothing. A server still pauses the links that others send, or messages would cross.
func TestScheduledBackupOfACycle(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		place, ctx := t.TempDir(), t.Context()
		nodes, root := start(t, 3, place), client.WithCredentials(client.Password("root", "correct horse"))
		apitest.Must(admin.New(nodes[0].Connect()).AddUser(ctx, "root", "correct horse"))
		nodes[0].Apply(`
realm: r
links: [{name: mesh, from: [a, b], to: [a, b]}]
clusters:
  - {name: a, services: [{name: a1, server: s2}], stores: [{name: a, durables: [{name: d, type: standard}]}]}
  - {name: b, services: [{name: b1, server: s3}], stores: [{name: b, durables: [{name: d, type: standard}]}]}
endpoints: [{name: a, store: a}, {name: b, store: b}]
security: {users: [{name: root, allow: [{may: [write-realm]}, {may: [publish], endpoints: ['*']}]}]}
`, root)
		nodes[1].scheduler.Stop()
		nodes[2].scheduler.Stop()
		c := nodes[0].Connect(root)
		publishers := []*client.Publisher{apitest.Must(c.Publisher(ctx, "a")), apitest.Must(c.Publisher(ctx, "b"))}
		intervals(1)
		nodes[0].Network().Set(testnet.Around("s1"), testnet.Link{Latency: 50 * time.Millisecond}) // so that much can cross between two copies
		for end := time.Now().Add(every); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			for _, p := range publishers {
				apitest.Must(p.Publish(ctx, &message.Message{Body: []byte("one")}))
			}
		}
		list := apitest.Must(apitest.Must(backups.Open(place, nil)).List(ctx))
		if last := list[len(list)-1]; last.State != backups.Good || last.Messages == 0 {
			t.Errorf("the last backup is %s", apitest.Must(json.Marshal(last)))
		}
	})
}

// The other clusters need their backups most then. But the servers must not repeat them all the time.
func TestClusterIsDown(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		const long = 20 * time.Minute
		place := t.TempDir()
		time.Sleep(time.Until(time.Now().Truncate(long).Add(long + long/2)))
		nodes := start(t, 3, place, func(c *server.Config) { c.BackupEvery = long })
		nodes[2].Kill()
		nodes[0].Apply(`
realm: r
clusters:
  - {name: up, services: [{name: u1, server: s1}], stores: [{name: a}]}
  - {name: down, services: [{name: d1, server: s3}], stores: [{name: b}]}
`)
		time.Sleep(long/2 - 2*time.Minute)
		list := apitest.Must(apitest.Must(backups.Open(place, nil)).Recent(t.Context()))
		at := slices.IndexFunc(list, func(e *backups.Entry) bool { return e.State == backups.Gaps && strings.Contains(e.Why, "down") })
		if at < 0 || list[0].Name < "000002" || list[0].Name > "000004" {
			t.Errorf("want two or three backups without the cluster; the newest are %s", apitest.Must(json.Marshal(list)))
		}
		wantProblem(t, nodes[0], "the backup schedule of server s1 has failed: the backup is not complete")

		// Without the cause, no server waits for the next interval, or keeps its failure.
		nodes[0].Apply("realm: r\nclusters: [{name: up, services: [{name: u1, server: s1}], stores: [{name: a}]}]\n")
		time.Sleep(3 * failedPoll)
		for _, n := range nodes[:2] {
			if s := n.gateway.Backups(); s.LastGood == nil || s.Failure != "" {
				t.Errorf("%s reports %+v", n.Config.Name, s)
			}
		}
	})
}

// A folder may be unreadable for good, as in an archive. The servers must still add new ones.
func TestUnreadableBackup(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		place := t.TempDir()
		n := start(t, 1, place)[0]
		intervals(1)
		n.Apply(definition(1))
		time.Sleep(every / 4)
		manifest := filepath.Join(want(t, place, 1)[0].Dir, "manifest.json")
		apitest.Must(0, errors.Join(os.Remove(manifest), os.Mkdir(manifest, 0o700)))
		intervals(1)
		if s := n.gateway.Backups(); s.LastGood == nil || !strings.Contains(s.LastGood.Dir, "000002-") || s.Failure != "" {
			t.Errorf("the server reports %+v", s)
		}
	})
}

// Otherwise the place would grow while the status passes.
func TestFailedDeletionStaysInTheStatus(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		place := t.TempDir()
		n := start(t, 1, place, func(c *server.Config) { c.BackupEvery, c.BackupKeep = 3*every, 1 })[0]
		time.Sleep(time.Until(time.Now().Truncate(3 * every).Add(4 * every)))
		n.Apply(definition(1))
		time.Sleep(every)
		apitest.Must(0, os.MkdirAll(filepath.Join(want(t, place, 1)[0].Dir, "foreign", "folder"), 0o700))
		time.Sleep(3 * every)
		wantProblem(t, n, "the backup schedule of server s1 has failed: the backup is finished, but older ones were not deleted")
	})
}
