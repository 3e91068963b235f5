//go:build integration

package integration

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

var (
	linkSteady  = flag.Duration("link-steady", 10*time.Second, "how long BenchmarkLinks measures without faults; 0 leaves that out")
	linkServers = flag.Int("link-servers", 3, "the servers of each site of BenchmarkLinks: 1 or 3")
	linkRate    = flag.Int("link-rate", 300, "how many messages BenchmarkLinks publishes into each store in a second")
	linkMode    = flag.String("link-durability", "sync", "the durability of the clusters of BenchmarkLinks")
	linkKills   = flag.Int("link-kills", 30, "how many leaders BenchmarkLinks kills; it cuts off a site at every third")
	linkBacklog = flag.Int("link-backlog-mb", 200, "the backlog that BenchmarkLinks drains, in MB; 0 leaves that out")
)

// The mesh has three sites. Each has its servers, a cluster and a store with its name.
const (
	meshSites     = 3
	meshRoundTrip = 40 * time.Millisecond
	meshSize      = 1024
)

// siteOf returns the site of a server: s1, s4 and s7 are in site 0.
func siteOf(server string) int { return int(server[1]-'1') % meshSites }

func siteName(site int) string { return fmt.Sprintf("site-%d", site) }

// mesh has linked sites, a publisher and a subscriber in each, and what they have seen.
type mesh struct {
	*harness.Fleet
	b          *testing.B
	wan        *harness.Links
	publishers [meshSites]*client.Publisher

	mu       sync.Mutex
	sent     [meshSites]uint64
	received [meshSites][meshSites]uint64 // by destination and source
	times    []time.Duration              // of the messages that have crossed
	local    []time.Duration              // of those that a subscriber of their own site has got
	problem  error
}

// BenchmarkLinks measures a mesh of links over a network with a round trip of 40 ms. It fails unless each store gets
// each message once, in the order of its source. It runs once, whatever b.N is.
func BenchmarkLinks(b *testing.B) {
	m := newMesh(b)
	m.under(func() { harness.Pause(time.Second) }) // the streams open
	if *linkSteady > 0 {
		m.steady()
	}
	if *linkBacklog > 0 {
		m.drain()
	}
	m.under(m.faults)
	b.Logf("%d kills and %d cuts: each store has each of the %d messages once, in the order of its source", *linkKills, *linkKills/3, m.sent[0]+m.sent[1]+m.sent[2])
	b.ReportMetric(0, "ns/op")
}

func newMesh(b *testing.B) *mesh {
	m := &mesh{b: b}
	m.Fleet, m.wan = harness.NewDistant(b, meshSites, func(from, to string) time.Duration {
		if siteOf(from) == siteOf(to) {
			return 0
		}
		return meshRoundTrip / 2
	})
	for i := meshSites; i < *linkServers*meshSites; i++ {
		m.Add(fmt.Sprintf("s%d", i+1))
	}
	m.StartAll()
	var clusters []harness.Cluster
	for site := range meshSites {
		c := harness.Cluster{Name: siteName(site), Durability: *linkMode}
		for _, n := range m.servers(site) {
			c.Servers = append(c.Servers, n.Name)
		}
		clusters = append(clusters, c)
	}
	shared := "          - {name: " + harness.Shared + ", type: shared}\n"
	definition := strings.NewReplacer(shared, "", ", subscribers: {"+harness.Worker+": "+harness.Shared+"}", "").Replace(harness.Definition(clusters...))
	m.Apply(definition + "links: [{name: mesh, from: [site-0, site-1, site-2], to: [site-0, site-1, site-2]}]\n")

	ctx, cancel := context.WithCancel(context.Background())
	var receivers sync.WaitGroup
	for site := range meshSites {
		c := m.Client(client.WithRetry(client.RetryForever))
		s, err := c.Subscribe(ctx, siteName(site))
		m.check(err)
		m.publishers[site], err = c.Publisher(ctx, siteName(site))
		m.check(err)
		receivers.Go(func() { m.fail(m.receive(ctx, site, s)) })
	}
	b.Cleanup(func() {
		cancel()
		receivers.Wait()
	})
	return m
}

func (m *mesh) servers(site int) []*harness.Node {
	return slices.DeleteFunc(slices.Clone(m.Nodes), func(n *harness.Node) bool { return siteOf(n.Name) != site })
}

func (m *mesh) check(err error) {
	m.b.Helper()
	if err != nil {
		m.b.Fatal(err)
	}
}

func (m *mesh) fail(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.problem == nil {
		m.problem = err
	}
}

// publish publishes the next message of a site. Its body has the site, its number and the time.
func (m *mesh) publish(site int) {
	body := make([]byte, meshSize)
	m.mu.Lock()
	m.sent[site]++
	binary.LittleEndian.PutUint64(body[8:], m.sent[site])
	m.mu.Unlock()
	body[0] = byte(site)
	binary.LittleEndian.PutUint64(body[16:], uint64(time.Now().UnixNano()))
	m.fail(m.publishers[site].PublishAsync(context.Background(), &message.Message{Body: body}).Refused())
}

// receive checks what the store of a site has.
func (m *mesh) receive(ctx context.Context, site int, s *client.Subscription) error {
	var last message.ID
	for {
		d, err := s.Receive(ctx)
		if err != nil {
			return err
		}
		if d.ID() > last { // otherwise the next leader delivers it again
			last = d.ID()
			if err := m.note(site, d.Body()); err != nil {
				return err
			}
		}
		_ = d.Ack() // if it is lost, the message comes again
	}
}

func (m *mesh) note(site int, body []byte) error {
	from, number := int(body[0]), binary.LittleEndian.Uint64(body[8:])
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.received[site][from]++; number != m.received[site][from] {
		return fmt.Errorf("site %d has message %d of site %d in the place of %d", site, number, from, m.received[site][from])
	}
	if took := time.Since(time.Unix(0, int64(binary.LittleEndian.Uint64(body[16:])))); from != site {
		m.times = append(m.times, took)
	} else {
		m.local = append(m.local, took)
	}
	return nil
}

// await waits until some sites have all messages.
func (m *mesh) await(sites ...int) {
	var problem error
	harness.Await(m.b, 2*time.Minute, "the messages", func(context.Context) error {
		m.mu.Lock()
		defer m.mu.Unlock()
		for _, site := range sites {
			if problem = m.problem; problem == nil && m.received[site] != m.sent {
				return fmt.Errorf("site %d has %v of %v", site, m.received[site], m.sent)
			}
		}
		return nil
	})
	m.check(problem)
}

// under calls f while all sites publish, and then waits for the messages.
func (m *mesh) under(f func()) {
	ctx, stop := context.WithCancel(context.Background())
	var publishing sync.WaitGroup
	for site := range meshSites {
		publishing.Go(func() {
			for due := time.Now(); ctx.Err() == nil; due = due.Add(time.Second / time.Duration(*linkRate)) {
				harness.Pause(time.Until(due))
				m.publish(site)
			}
		})
	}
	func() {
		defer publishing.Wait()
		defer stop()
		f()
	}()
	m.await(0, 1, 2)
}

// between returns the traffic between two sites, in both directions, and the bodies that they have published.
func (m *mesh) between(a, b int) (sum harness.Traffic, payload int64) {
	for _, x := range m.servers(a) {
		for _, y := range m.servers(b) {
			there, back := m.wan.Sent(x, y), m.wan.Sent(y, x)
			sum.All, sum.Streams = sum.All+there.All+back.All, sum.Streams+there.Streams+back.Streams
		}
	}
	return sum, int64(m.sent[a]+m.sent[b]) * meshSize
}

// cores returns a function that reports how many cores the servers and this process have kept busy meanwhile. If
// those are all cores of the machine, the other figures show its limit.
func (m *mesh) cores(phase string) (report func()) {
	used := func() (servers, own time.Duration) {
		for _, n := range m.Nodes {
			servers += n.Processor()
		}
		return servers, harness.Processor(os.Getpid())
	}
	began := time.Now()
	serversBefore, ownBefore := used()
	return func() {
		servers, own := used()
		took := time.Since(began).Seconds()
		m.b.ReportMetric((servers-serversBefore).Seconds()/took, phase+"-server-cores")
		m.b.ReportMetric((own-ownBefore).Seconds()/took, phase+"-test-cores")
	}
}

// steady measures the time from a publish to the delivery in another site, and the bytes of the worst two sites.
func (m *mesh) steady() {
	var before [meshSites]harness.Traffic
	var published [meshSites]int64
	for site := range meshSites {
		before[site], published[site] = m.between(site, (site+1)%meshSites)
	}
	m.times, m.local = nil, nil // no message is on the way
	report := m.cores("steady")
	m.under(func() { harness.Pause(*linkSteady) })
	report()
	var all, streams float64
	for site := range meshSites {
		after, payload := m.between(site, (site+1)%meshSites)
		all = max(all, float64(after.All-before[site].All)/float64(payload-published[site]))
		streams = max(streams, float64(after.Streams-before[site].Streams)/float64(payload-published[site]))
	}
	slices.Sort(m.times)
	slices.Sort(m.local)
	m.b.ReportMetric(m.local[len(m.local)/2].Seconds()*1000, "local-p50-ms")
	m.b.ReportMetric(m.times[len(m.times)/2].Seconds()*1000, "p50-ms")
	m.b.ReportMetric(m.times[len(m.times)*99/100].Seconds()*1000, "p99-ms")
	m.b.ReportMetric(all, "wan/payload")
	m.b.ReportMetric(streams, "link/payload")
}

// drain measures how fast a backlog of site 0 reaches the subscribers of both other sites.
func (m *mesh) drain() {
	admin := admin.New(m.Client())
	_, err := admin.PauseLink(m.b.Context(), "mesh")
	m.check(err)
	harness.Pause(time.Second) // all servers hear of it
	messages := *linkBacklog * 1e6 / meshSize
	for range messages {
		m.publish(0)
	}
	m.await(0)
	defer m.cores("drain")()
	began := time.Now()
	_, err = admin.ResumeLink(m.b.Context(), "mesh")
	m.check(err)
	m.await(1, 2)
	m.b.ReportMetric(float64(messages*meshSize)/1e6/time.Since(began).Seconds(), "drain-MB/s")
}

// faults kills leaders and starts them again. Meanwhile it cuts sites off, some for so long that connections end.
func (m *mesh) faults() {
	var cuts sync.WaitGroup
	defer cuts.Wait()
	for i := range *linkKills {
		site := rand.IntN(meshSites)
		n := m.Leader(siteName(site))
		n.Kill()
		if i%3 == 2 {
			cuts.Go(func() { m.cut(i/3%meshSites, time.Second+time.Duration(i/3%2)*5*time.Second) })
		}
		harness.Pause(500 * time.Millisecond)
		n.Start()
		n.Ready()
	}
}

// cut cuts a site off for some time.
func (m *mesh) cut(site int, d time.Duration) {
	for _, inside := range m.servers(site) {
		for _, outside := range m.Nodes {
			if siteOf(outside.Name) != site {
				defer m.wan.Cut(inside, outside)()
				defer m.wan.Cut(outside, inside)()
			}
		}
	}
	harness.Pause(d)
}
