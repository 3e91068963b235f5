package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/perdure/perdure/bench/internal/delay"
	"github.com/perdure/perdure/bench/limit/child"
	"github.com/perdure/perdure/bench/limit/ratio"
	"github.com/perdure/perdure/internal/fleet"
)

const (
	natsWord     = "nats-server" // first argument of a server process
	natsPatience = 30 * time.Second
	// formTries is how often to try to start a cluster.
	formTries = 3
)

// natsPeer runs loads on NATS JetStream, with streams of three replicas. It keeps its
// cluster while the durability stays the same. Each run has a stream of its own.
type natsPeer struct{ current *natsCluster }

func (*natsPeer) name() string { return natsName }

func (p *natsPeer) close() {
	if p.current != nil {
		p.current.stop()
		p.current = nil
	}
}

// cluster returns a running cluster for a load.
func (p *natsPeer) cluster(ctx context.Context, l load) (*natsCluster, error) {
	if p.current != nil && p.current.durability == l.Durability && p.current.roundTrip == l.Distance() && p.current.tls == l.tls {
		return p.current, nil
	}
	p.close()
	var failed error
	for range formTries {
		c, err := startNATS(ctx, l)
		if err == nil {
			p.current = c
			return c, nil
		}
		if failed = errors.Join(failed, err); ctx.Err() != nil {
			break
		}
	}
	return nil, failed
}

// run gives do a cluster. After an error, and in memory, the next run starts
// with a new cluster. Servers that once kept many messages in memory still have that
// memory, and perdure's servers are new for each run.
func (p *natsPeer) run(ctx context.Context, l load, do func(*natsCluster, context.Context) (ratio.Figures, error)) (ratio.Figures, error) {
	c, err := p.cluster(ctx, l)
	if err != nil {
		return nil, err
	}
	f, err := do(c, ctx)
	if err != nil || l.Durability == memory {
		p.close()
	}
	if err != nil {
		return nil, fmt.Errorf("nats: %w", err)
	}
	return f, nil
}

// serveNATS runs this program as a server of NATS, in the same way as nats-server
// itself.
func serveNATS(args []string) error {
	child.Follow()
	flags := flag.NewFlagSet(natsWord, flag.ContinueOnError)
	options, err := server.ConfigureOptions(flags, args, nil, nil, nil)
	if err != nil {
		return err
	}
	s, err := server.NewServer(options)
	if err != nil {
		return err
	}
	s.ConfigureLogger()
	if err := server.Run(s); err != nil {
		return err
	}
	s.WaitForShutdown()
	return nil
}

// natsCluster is three running servers.
type natsCluster struct {
	durability string
	roundTrip  time.Duration
	tls        bool
	options    []nats.Option // of clients
	apart      *delay.Proxies
	dir        string
	urls       []string
	servers    []*child.Child
}

// natsConfig lets a stream queue all messages that publishers may have in flight. The
// default refuses a window of 8,000 messages of 16 KiB.
const natsConfig = `server_name: n%d
listen: 127.0.0.1:%d
jetstream {
  store_dir: %q
  max_mem: 8GB
  max_file: 100GB
  max_buffered_size: 1GB
  %s
}
cluster {
  name: peers
  listen: 127.0.0.1:%d
  advertise: %q
  routes: [%s]
  %s
}
%[8]s
`

// startNATS starts three servers, and waits until a stream can be created.
func startNATS(ctx context.Context, l load) (c *natsCluster, err error) {
	c = &natsCluster{durability: l.Durability, roundTrip: l.Distance(), tls: l.tls, apart: delay.New(l.Distance())}
	defer func() {
		if err != nil {
			err = fmt.Errorf("start NATS: %w; its log ends with: %s", err, lastWords(c.log(0)))
			c.stop()
		}
	}()
	ports, err := fleet.FreePorts(2)
	if err != nil {
		return c, err
	}
	if c.dir, err = os.MkdirTemp("", "perdure-peers-nats-"); err != nil {
		return c, err
	}
	var dialled, routes []string
	for _, port := range ports[3:] {
		proxy, err := c.apart.Before(fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return c, err
		}
		dialled, routes = append(dialled, proxy), append(routes, fmt.Sprintf("%q", "nats://"+proxy))
	}
	always := ""
	if c.durability == synced {
		always = "sync_interval: always"
	}
	secure, err := c.secure()
	if err != nil {
		return c, err
	}
	for i := range 3 {
		c.urls = append(c.urls, fmt.Sprintf("nats://127.0.0.1:%d", ports[i]))
		config := fmt.Sprintf(natsConfig, i+1, ports[i], filepath.Join(c.dir, fmt.Sprint("n", i+1)), always,
			ports[3+i], dialled[i], strings.Join(routes, ", "), secure)
		if err := c.start(i, config); err != nil {
			return c, err
		}
	}
	return c, c.ready(ctx)
}

func (c *natsCluster) start(i int, config string) error {
	path := filepath.Join(c.dir, fmt.Sprintf("n%d.conf", i+1))
	if err := os.WriteFile(path, []byte(config), 0o600); err != nil {
		return err
	}
	log, err := os.Create(c.log(i))
	if err != nil {
		return err
	}
	defer log.Close() // the server has a descriptor of its own
	s, _, err := child.Start(log, natsWord, "-c", path)
	if err != nil {
		return err
	}
	c.servers = append(c.servers, s)
	return nil
}

func (c *natsCluster) log(i int) string { return filepath.Join(c.dir, fmt.Sprintf("n%d.log", i+1)) }

// lastWords returns the last lines of a server's log.
func lastWords(log string) string {
	text, err := os.ReadFile(log)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(lines[max(0, len(lines)-3):], " | ")
}

// ready waits until a stream with three replicas can be created.
func (c *natsCluster) ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, natsPatience, fmt.Errorf("waited %v", natsPatience))
	defer cancel()
	for {
		s, err := c.newStream(ctx, streamName, streamOptions{})
		if err == nil {
			return s.remove()
		}
		if why := wait(ctx, 100*time.Millisecond); why != nil {
			return errors.Join(why, err)
		}
	}
}

// stop kills the servers and removes their files.
func (c *natsCluster) stop() {
	for _, s := range c.servers {
		s.Stop()
	}
	c.apart.Close()
	if c.dir != "" {
		_ = os.RemoveAll(c.dir)
	}
}

func (c *natsCluster) pids() []int { return child.PIDs(c.servers) }

// streamOptions are the features of a stream that a path needs. Others stay off,
// because they cost time.
type streamOptions struct {
	fast, atomic bool // kinds of batches
	queue        bool // the stream deletes acknowledged messages
}

// natsStream is a stream with three replicas, and the server that leads it.
type natsStream struct {
	name    string
	cluster *natsCluster
	admin   *nats.Conn
	js      jetstream.JetStream
	url     string // of the leader's server; publishers connect to it directly
}

const streamName = "S"

// newStream creates a stream, and waits until both followers have caught up.
func (c *natsCluster) newStream(ctx context.Context, name string, o streamOptions) (_ *natsStream, err error) {
	admin, err := nats.Connect(c.urls[0], c.options...)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			admin.Close()
		}
	}()
	js, err := jetstream.New(admin)
	if err != nil {
		return nil, err
	}
	config := jetstream.StreamConfig{
		Name: name, Subjects: []string{name + ".>"}, Replicas: 3, Storage: jetstream.FileStorage,
		AllowBatchPublish: o.fast, AllowAtomicPublish: o.atomic,
	}
	if c.durability == memory {
		config.Storage = jetstream.MemoryStorage
	}
	if o.queue {
		config.Retention = jetstream.WorkQueuePolicy
	}
	brief, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	made, err := js.CreateStream(brief, config)
	if err != nil {
		return nil, fmt.Errorf("create a stream: %w", err)
	}
	for {
		info, err := made.Info(brief)
		if err == nil && settled(info.Cluster) {
			url, err := c.url(info.Cluster.Leader)
			return &natsStream{name: name, cluster: c, admin: admin, js: js, url: url}, err
		}
		if why := wait(brief, 20*time.Millisecond); why != nil {
			return nil, errors.Join(fmt.Errorf("the stream's replicas are not current: %w", why), err)
		}
	}
}

// settled reports whether a group has a leader and two current followers.
func settled(info *jetstream.ClusterInfo) bool {
	return info != nil && info.Leader != "" && len(info.Replicas) == 2 && info.Replicas[0].Current && info.Replicas[1].Current
}

// url returns the address of the server with a name.
func (c *natsCluster) url(name string) (string, error) {
	for i, url := range c.urls {
		if name == fmt.Sprint("n", i+1) {
			return url, nil
		}
	}
	return "", fmt.Errorf("the leader is %q, which is none of ours", name)
}

// remove deletes the stream and its files.
func (s *natsStream) remove() error {
	defer s.admin.Close()
	ctx, cancel := context.WithTimeout(context.Background(), natsPatience)
	defer cancel()
	if err := s.js.DeleteStream(ctx, s.name); err != nil {
		return fmt.Errorf("delete the stream: %w", err)
	}
	return nil
}
