//go:build integration

package integration

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/integration/bitrot"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

var (
	decayMB     = flag.Int("decay-mb", 8, "the backlog of TestDecayOnEveryServer, in MB")
	decayRounds = flag.Int("decay-rounds", 6, "how often BenchmarkBackgroundVerification measures with and without")
)

const decayDefinition = `realm: decay
clusters:
  - name: main
    durability: %s
    services: [{name: main-1, server: s1}, {name: main-2, server: s2}, {name: main-3, server: s3}]
    stores:
      - {name: old, durables: [{name: work, type: standard}, {name: keep, type: standard}]}
      - {name: new}
endpoints:
  - {name: old, store: old, default_durable: work}
  - {name: new, store: new}
`

func decayBody(i, size int) []byte {
	body, seed := make([]byte, size), [32]byte{}
	binary.BigEndian.PutUint64(seed[:], uint64(i))
	_, _ = rand.NewChaCha8(seed).Read(body) // it never fails
	return body
}

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// decayBacklog publishes messages one by one, so that each has an entry of its own.
func decayBacklog(t testing.TB, f *harness.Fleet, messages, size int) {
	p, err := f.Client().Publisher(t.Context(), "old")
	noError(t, err)
	for i := range messages {
		_, err := p.Publish(t.Context(), &message.Message{Body: decayBody(i, size)})
		noError(t, err)
	}
	noError(t, p.Close(t.Context()))
	f.AwaitIdentical("main")
}

func stopAll(f *harness.Fleet) {
	for _, n := range f.Nodes {
		n.Stop()
	}
}

// killAtOnce ends all servers without an election. The realm group shares the journal, and the commit of its last entry may not be on
// disk. After a later term, a lost header may have replaced that entry. The replica is then rightly fenced, and perhaps a majority is.
func killAtOnce(f *harness.Fleet) {
	for _, n := range f.Nodes {
		n.Pause()
	}
	for _, n := range f.Nodes {
		n.Kill()
	}
}

// Each of three servers has 100 other damaged entries, a third of them in the header. A subscriber gets all messages.
// After a verification, each data directory has all entries.
func TestDecayOnEveryServer(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	const damaged, spared = 100, 10
	size := min(*decayMB*1e6/400, 250_000)
	messages := *decayMB * 1e6 / size
	f := harness.Start(t, 3, fmt.Sprintf(decayDefinition, "sync"))
	decayBacklog(t, f, messages, size)
	killAtOnce(f)
	rng := rand.New(rand.NewPCG(1, 2))
	chosen, indexes := rng.Perm(messages-spared), []uint64(nil)
	for i, n := range f.Nodes {
		records, err := bitrot.Publishes(n.Data)
		noError(t, err)
		indexes = indexes[:0]
		for _, r := range records {
			indexes = append(indexes, r.Index)
		}
		slices.Sort(indexes)
		if indexes = slices.Compact(indexes); len(indexes) != messages {
			t.Fatalf("server %s has %d entries", n.Name, len(indexes))
		}
		for k, place := range chosen[i*damaged:][:damaged] {
			for _, r := range records { // an entry that has moved has several
				if r.Index == indexes[place+1] {
					noError(t, r.Flip([]int{rng.IntN(bitrot.Header), bitrot.Header + rng.IntN(r.Length)}[min(k%3, 1)]))
				}
			}
		}
	}

	f.StartAll()
	began, c := time.Now(), f.Client()
	sub, err := c.Subscribe(t.Context(), "old")
	noError(t, err)
	for i := range messages {
		d, err := sub.Receive(within(t, time.Minute))
		if noError(t, err); !bytes.Equal(d.Body(), decayBody(i, size)) {
			t.Fatalf("message %d differs", i)
		}
		noError(t, d.Ack())
	}
	noError(t, sub.Close(t.Context()))
	t.Logf("the subscriber has %d messages of %d bytes after %v", messages, size, time.Since(began))
	began = time.Now()
	v, err := admin.New(c).VerifyCluster(t.Context(), "main", nil)
	if err != nil || !v.Whole {
		t.Fatalf("%+v, %v", v, err)
	}
	t.Logf("verified after %v: %+v", time.Since(began), v)
	stopAll(f)
	for _, n := range f.Nodes {
		// A leader of the realm may have changed by itself: see killAtOnce.
		for line := range strings.Lines(n.LogText()) {
			if (strings.Contains(line, "sending snapshot") || strings.Contains(line, "may have forgotten")) && !strings.Contains(line, " group=realm ") {
				t.Errorf("a replica was copied as a whole, to or from server %s: %s", n.Name, line)
			}
		}
		wantAlone(t, n, indexes)
	}
}

// nobody is a group without other members.
type nobody struct{}

func (nobody) Fetch(uint64, raftlog.Wanted) (*raftlog.Whole, error) { return nil, nil }
func (nobody) Noticed()                                             {}

// wantAlone reads entries of the only cluster from the directory of a stopped server.
func wantAlone(t *testing.T, n *harness.Node, indexes []uint64) {
	e, err := raftlog.Open(raftlog.Options{Dir: filepath.Join(n.Data, "sync"), Mode: raftlog.Sync, Members: nobody{}})
	noError(t, err)
	defer func() { noError(t, e.Close()) }()
	groups, err := e.Groups()
	noError(t, err)
	log, err := e.Open(groups[len(groups)-1].ID) // the realm group is the first
	noError(t, err)
	for _, index := range indexes {
		data, err := log.Command(index)
		if err := errors.Join(err, cluster.CheckEntry(data)); err != nil {
			t.Fatalf("server %s, entry %d: %v", n.Name, index, err)
		}
	}
}

// BenchmarkBackgroundVerification alternates between servers that all verify, and servers that do not. Each backlog outlasts a run.
func BenchmarkBackgroundVerification(b *testing.B) {
	for _, shape := range []struct{ messages, size int }{{600, 250_000}, {100_000, 100}} {
		b.Run(fmt.Sprint("entries of ", shape.size), func(b *testing.B) {
			f := harness.Start(b, 3, fmt.Sprintf(decayDefinition, "async"))
			decayBacklog(b, f, shape.messages, shape.size)
			var idle, rate, cost [2][]float64 // without and with
			for round := range 2 * *decayRounds {
				on := (round + 1) / 2 % 2 // off, on, on, off
				restartVerifying(b, f, on == 1)
				cores, _ := serverCores(f, func() { harness.Pause(8 * time.Second) })
				var messages int
				busy, took := serverCores(f, func() { messages = publishFor(b, f.Client(), 6*time.Second) })
				idle[on], rate[on] = append(idle[on], cores/3), append(rate[on], float64(messages)/took)
				cost[on] = append(cost[on], 1e9*busy*took/float64(messages))
				b.Logf("verifying %d: an idle server %.4f cores; %.0f messages/s; %.0f ns of the servers for each",
					on, cores/3, float64(messages)/took, 1e9*busy*took/float64(messages))
			}
			median := func(list []float64) float64 {
				slices.Sort(list)
				return (list[len(list)/2] + list[(len(list)-1)/2]) / 2
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(median(idle[0]), "idle-cores")
			b.ReportMetric(median(idle[1]), "idle-cores-verifying")
			b.ReportMetric(100*(median(rate[1])/median(rate[0])-1), "%-messages/s")
			b.ReportMetric(100*(median(cost[1])/median(cost[0])-1), "%-processor/message")
		})
	}
}

// restartVerifying restarts all servers with a pass that begins at once, or in a day.
func restartVerifying(b *testing.B, f *harness.Fleet, now bool) {
	const firstLook = 6 * time.Second // a server has looked at its copies by then
	due := time.Now().Add(24 * time.Hour)
	if now {
		due = time.Now().Add(-time.Hour)
	}
	stopAll(f)
	for _, n := range f.Nodes {
		var copies []uint64
		data, err := os.ReadFile(filepath.Join(n.Data, "copies.json"))
		noError(b, errors.Join(err, json.Unmarshal(data, &copies)))
		data, err = json.Marshal(map[uint64]any{slices.Max(copies): map[string]time.Time{"due": due}})
		noError(b, errors.Join(err, os.WriteFile(filepath.Join(n.Data, "verified.json"), data, 0o600)))
	}
	f.StartAll()
	harness.Pause(firstLook)
	for _, n := range f.Nodes {
		if verifies(b, n) != now {
			b.Fatalf("server %s is to verify: %v", n.Name, now)
		}
	}
}

func verifies(b *testing.B, n *harness.Node) bool {
	r, err := http.Get("http://" + n.Ops + "/metrics") //nolint:noctx // the benchmark's timeout ends it
	noError(b, err)
	text, err := io.ReadAll(r.Body)
	noError(b, errors.Join(err, r.Body.Close()))
	return regexp.MustCompile(`\nperdure_log_verified_bytes_total\{durability="async"\S* [1-9]`).Match(text)
}

// serverCores returns how many cores all servers use during work, and its seconds.
func serverCores(f *harness.Fleet, work func()) (cores, seconds float64) {
	used := func() (sum time.Duration) {
		for _, n := range f.Nodes {
			sum += n.Processor()
		}
		return sum
	}
	before, began := used(), time.Now()
	work()
	return float64(used()-before) / float64(time.Since(began)), time.Since(began).Seconds()
}

// publishFor publishes as fast as it can, into a store that keeps nothing. It closes the client.
func publishFor(b *testing.B, c *client.Client, d time.Duration) (messages int) {
	ctx, cancel := context.WithTimeout(b.Context(), d+time.Minute)
	defer cancel()
	p, err := c.Publisher(ctx, "new")
	noError(b, err)
	m := &message.Message{Body: decayBody(0, 100)}
	for end := time.Now().Add(d); time.Now().Before(end); messages += 1000 {
		for range 1000 {
			noError(b, p.PublishAsync(ctx, m).Refused())
		}
	}
	noError(b, errors.Join(p.Flush(ctx), c.Close(ctx)))
	return messages
}
