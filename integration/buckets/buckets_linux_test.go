//go:build s3

package buckets

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

var (
	away     = flag.Duration("away", time.Minute, "how long the bucket is away")
	backupMB = flag.Int("backup-mb", 250, "size of the backup whose memory is measured")
)

func TestBuckets(t *testing.T) {
	perdure, weed := harness.Program(t), startWeed(t)
	for _, test := range []struct {
		name string
		run  func(*rig)
	}{{"errors", errorsNameTheCause}, {"role", credentialsOfARole}, {"broken", brokenUploads}, {"disaster", disaster}, {"locked", locked}, {"memory", memory}} {
		t.Run(test.name, func(t *testing.T) { test.run(newRig(t, perdure, weed)) })
	}
}

// rclone keeps a whole upload in its memory, so it gets no large backup.
func TestRclone(t *testing.T) {
	perdure, rclone := harness.Program(t), startRclone(t)
	t.Run("broken", func(t *testing.T) { brokenUploads(newRig(t, perdure, rclone)) })
	t.Run("disaster", func(t *testing.T) { disaster(newRig(t, perdure, rclone)) })
}

func errorsNameTheCause(r *rig) {
	servers := r.servers(1).Connect()
	good := slices.Clip(r.environ)
	for _, command := range [][]string{{"backup", "--connect", servers}, {"restore", "--connect", servers}, {"backup", "ls"}} {
		r.environ = good
		r.run(1, "the bucket absent does not exist", append(command, "s3://absent/perdure")...)
		for _, wrong := range []string{"AWS_SECRET_ACCESS_KEY=wrong", "AWS_ACCESS_KEY_ID=stranger"} {
			r.environ = append(good, wrong)
			r.run(1, "check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", append(command, r.place)...)
		}
	}
	r.environ = good
	r.run(1, "holds no finished backup", "restore", "--check", r.place)
	defer r.drop(func(*http.Request) bool { return true })()
	r.run(1, "does not answer", "backup", "ls", r.place, "--timeout", "1s")
}

// filled starts a server with messages that cannot be compressed.
func (r *rig) filled(megabytes int) *harness.Fleet {
	f := r.servers(1)
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Durability: "async", Servers: []string{"s1"}}))
	p, err := f.Client().Publisher(r.Context(), "main")
	check(r.T, err)
	futures := make([]client.Future, 100)
	for range megabytes {
		for i := range futures {
			body := make([]byte, 10_000)
			_, _ = rand.Read(body) // it never fails
			futures[i] = p.PublishAsync(r.Context(), &message.Message{Body: body})
		}
		for _, future := range futures {
			_, err := future.Wait(r.Context())
			check(r.T, err)
		}
	}
	check(r.T, p.Close(r.Context()))
	return f
}

func brokenUploads(r *rig) {
	backUp := []string{"backup", r.place, "--keep-last", "1", "--connect", r.filled(20).Connect()}
	secondPart := func(request *http.Request) bool { return request.URL.Query().Get("partNumber") == "2" }
	want := func(good, all, uploads int) {
		r.Helper()
		if list, open := r.list(""), r.uploads(); len(r.list(backups.Good)) != good || len(list) != all || open != uploads {
			r.Fatalf("%+v and %d uploads; want %d good of %d, and %d uploads", list, open, good, all, uploads)
		}
	}
	kill := func() {
		cmd, reached := r.command(backUp...), make(chan struct{})
		tell := sync.OnceFunc(func() { close(reached) })
		defer r.drop(func(request *http.Request) bool {
			if secondPart(request) {
				tell()
				<-r.Context().Done()
			}
			return secondPart(request)
		})()
		check(r.T, cmd.Start())
		select {
		case <-reached:
		case <-time.After(patience):
			r.Error("the command sends no second part")
		}
		check(r.T, cmd.Process.Kill())
		_ = cmd.Wait() // it was killed
	}

	kill()
	want(0, 1, 1)
	r.run(1, "holds no finished backup", "restore", "--check", r.place)
	r.run(0, "backed up", backUp...)
	want(1, 1, 0)

	first := r.list(backups.Good)[0].Dir
	mend := r.drop(secondPart)
	r.run(1, "does not answer", append(backUp, "--timeout", "5s")...)
	mend()
	kill() // on a busy machine, the failed command may have left something too
	if good := r.list(backups.Good); len(good) != 1 || len(r.list(backups.Unfinished)) == 0 {
		r.Fatalf("the bucket has %+v", r.list(""))
	}
	r.run(0, first+": realm tests", "restore", "--check", r.place)
	r.run(0, "deleted", backUp...)
	want(1, 1, 0)

	fresh := r.servers(1)
	r.run(0, "restored", "restore", r.place, "--connect", fresh.Connect())
	fresh.AwaitPending("main", harness.Standard, 2000)
	oneThing(r, fresh)
}

// oneThing gives the address of a state to the commands that read one.
func oneThing(r *rig, f *harness.Fleet) {
	state, connect := r.list(backups.Good)[0].Dir+"/main.state", "--connect="+f.Connect()
	r.run(0, "cluster main", "state", "show", state)
	r.run(0, "equal", "state", "diff", state, state)
	r.run(1, "the folder has main.state", "state", "verify", state+"x")
	r.run(0, "", "durable", "purge", "main", harness.Standard, "--yes", connect)
	r.run(0, "restored 2,000 messages", "durable", "restore", "main", harness.Standard, r.place, connect)
	r.run(0, "", "cluster", "suspend", "main", connect)
	r.run(0, "2,000 messages", "cluster", "load", "main", state, "--replace", connect)
}

// locked uses a bucket with versions, which nobody may delete for a day.
func locked(r *rig) {
	check(r.T, r.direct.MakeBucket(r.Context(), "locked", minio.MakeBucketOptions{ObjectLocking: true}))
	check(r.T, r.direct.SetObjectLockConfig(r.Context(), "locked", new(minio.Compliance), new(uint(1)), new(minio.Days)))
	r.place = "s3://locked/perdure"
	servers := r.filled(20).Connect()
	for range 2 {
		r.run(0, "backed up", "backup", r.place, "--keep-last", "1", "--connect", servers)
	}
	r.run(0, r.place+"/000002-", "restore", r.place, "--connect", r.servers(1).Connect())
}

// disaster lets servers make backups through kills and an outage, and then loses all of them.
func disaster(r *rig) {
	schedule := []string{"--backup-to", r.place, "--backup-every", "4s", "--backup-keep", "2"}
	old := r.servers(3, schedule...)
	old.Tolerate("backup failed")
	old.Apply(harness.Definition(harness.Cluster{Name: "main"}))
	stored, err := admin.New(old.Client()).GetRealm(r.Context(), 0)
	check(r.T, err)
	_, err = admin.New(old.Client()).AddUser(r.Context(), "alice", "correct horse")
	check(r.T, err)
	p, err := old.Client(client.WithRetry(patience)).Publisher(r.Context(), "main")
	check(r.T, err)
	var confirmed []time.Time // by the number in the body
	var load sync.WaitGroup
	loading, stop := context.WithCancel(r.Context())
	defer load.Wait()
	defer stop()
	load.Go(func() {
		for ; loading.Err() == nil; harness.Pause(10 * time.Millisecond) {
			if _, err := p.Publish(loading, &message.Message{Body: []byte(strconv.Itoa(len(confirmed)))}); err != nil {
				if loading.Err() == nil {
					r.Error(err)
				}
				return
			}
			confirmed = append(confirmed, time.Now())
		}
	})
	for range 2 {
		r.awaitGood(patience)
		leader := old.Leader("main")
		leader.Kill()
		r.awaitGood(patience)
		leader.Start()
		leader.Ready()
	}
	mend := r.drop(func(*http.Request) bool { return true })
	harness.Pause(*away)
	harness.Await(r.T, patience, "a failure in a log", func(context.Context) error {
		if !slices.ContainsFunc(old.Nodes, func(n *harness.Node) bool { return strings.Contains(n.LogText(), "does not answer") }) {
			return os.ErrNotExist
		}
		return nil
	})
	mend()
	r.awaitGood(patience)
	r.awaitGood(patience)
	for _, n := range old.Nodes {
		n.Kill()
	}
	for _, n := range old.Nodes {
		n.Wipe()
	}
	stop()
	load.Wait()

	good := r.list(backups.Good)
	newest := good[len(good)-1]
	newer := func(e backups.Entry) bool { return e.Name > newest.Name } // a slow writer leaves an older one
	if len(good) < 2 || slices.ContainsFunc(r.list(backups.Damaged), newer) || strings.HasPrefix(good[0].Name, "000001") {
		r.Errorf("the bucket has %+v", r.list(""))
	}
	fresh := r.servers(3, schedule...)
	fresh.Tolerate("backup failed") // during the restoration
	r.run(0, newest.Dir+": realm tests", "restore", r.place, "--connect", fresh.Connect())
	c := fresh.Client()
	found, err := admin.New(c).GetRealm(r.Context(), 0)
	check(r.T, err)
	users, err := admin.New(c).ExportUsers(r.Context())
	check(r.T, err)
	if string(found.Document) != string(stored.Document) || len(users) != 1 || users[0].Name != "alice" {
		r.Errorf("%d users, and the definition\n%s", len(users), found.Document)
	}
	before, _ := slices.BinarySearchFunc(confirmed, newest.Made, time.Time.Compare)
	if r.Logf("%s has %d messages; %d were confirmed before it began", newest.Name, newest.Messages, before); before == 0 || newest.Messages < uint64(before) {
		r.Fatal("the backup lacks messages")
	}
	ctx, cancel := context.WithTimeout(r.Context(), patience)
	defer cancel()
	s, err := c.Subscribe(ctx, "main")
	check(r.T, err)
	for i := range int(newest.Messages) {
		d, err := s.Receive(ctx)
		check(r.T, err)
		if string(d.Body()) != strconv.Itoa(i) {
			r.Fatalf("message %d is %q", i, d.Body())
		}
		check(r.T, d.Ack())
	}
	r.awaitGood(patience)
	r.run(0, "can be restored", "restore", "--check", good[0].Dir) // the new realm keeps those of the old one
}

// peak returns the highest value that measure had during work.
func peak(measure func() int64, work func()) (most int64) {
	var watch sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	defer watch.Wait()
	defer stop()
	watch.Go(func() {
		for ; ctx.Err() == nil; harness.Pause(20 * time.Millisecond) {
			most = max(most, measure())
		}
	})
	work()
	return
}

// memory measures a command that makes a backup, and then a server that does.
func memory(r *rig) {
	const limit = 200_000_000
	f := r.filled(*backupMB)
	n := f.Nodes[0]
	cmd := r.command("backup", r.place, "--connect", f.Connect())
	check(r.T, cmd.Start())
	command := peak(func() (kib int64) {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid)) // it may have ended
		_, rest, _ := strings.Cut(string(status), "RssAnon:")
		_, _ = fmt.Sscan(rest, &kib)
		return kib << 10
	}, func() { check(r.T, cmd.Wait()) })

	n.Stop()
	n.Start()
	n.Ready()
	idle := n.Memory()
	n.Stop()
	// In a new place, the backup is due at once.
	r.place += "/scheduled"
	n.StartWith("--backup-to", r.place, "--backup-every", "10000h")
	server := peak(n.Memory, func() {
		harness.Await(r.T, patience+time.Duration(*backupMB)*time.Second, "the backup", func(context.Context) error {
			if !strings.Contains(n.LogText(), "realm backed up") {
				return os.ErrNotExist
			}
			return nil
		})
	}) - idle
	size := r.list(backups.Good)[0].Bytes
	r.Logf("a backup of %d MB: the command needs %d MB, and a server %d MB more than its %d MB", size/1e6, command/1e6, server/1e6, idle/1e6)
	if size < uint64(*backupMB)*1e6 || command == 0 || command >= limit || server >= limit {
		r.Errorf("want at least %d MB in less than %d MB", *backupMB, limit/1_000_000)
	}
}
