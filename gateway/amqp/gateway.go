package amqp

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/server/inproc"
	"github.com/perdure/perdure/server/meter"
)

// gateway serves the connections of one listener.
type gateway struct {
	server        *inproc.Host
	ctx           context.Context // ends when the gateway gives up its work
	cancel        context.CancelFunc
	running       sync.WaitGroup
	serving       sync.WaitGroup
	stopping      atomic.Bool
	numbers       atomic.Int64 // of connections
	channels      atomic.Int64 // open ones, of all connections
	clients       sharedClients
	copyQuota     copyQuota
	subscriptions subscriptionLimit
	counts        counts

	mostCommitted int // bytes of one transaction

	unroutables unroutables
	refusals    refusalLimit

	mu struct {
		sync.Mutex
		connections map[int64]*connection // by number
		hosts       map[string]*virtualHost
	}
}

// counts has what the gateway has done since it began.
type counts struct {
	published, unroutable, refused  atomic.Uint64 // messages; the last two are parts of the first
	returned                        atomic.Uint64 // a part of unroutable
	givenUp                         atomic.Uint64 // see channel.giveUp
	delivered                       atomic.Uint64
	optimistic                      optimisticCounts
	channelErrors, connectionErrors atomic.Uint64
}

// virtualHost is a virtual host of the definition. The gateway opens each one, because dead letters must move without connections too.
type virtualHost struct {
	inproc.VirtualHost
	host   *vhost.Host // is set before opened is closed
	opened chan struct{}
	ctx    context.Context
	close  context.CancelFunc

	waiting atomic.Int64 // channels whose publishes wait for a store
	stalled atomic.Int64 // of these: they have waited for room for standstillTime
}

var errStopping = wire.Errorf(wire.ConnectionForced, "the server is stopping; connect to another one")

// Open returns the gateway of a server.
func Open(host *inproc.Host) inproc.ConnGateway {
	g := &gateway{server: host}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	g.mu.connections, g.mu.hosts = map[int64]*connection{}, map[string]*virtualHost{}
	_, forBodies := host.Meter().Bytes(meter.Works)
	g.copyQuota.most, g.copyQuota.report = forBodies/2, host.Meter().CountAside
	g.subscriptions.short = host.ShortOfMemory
	g.mostCommitted = min(vhost.MaxTogether, host.MemoryFits(memoryPerCommitted, vhost.MaxTogether))
	host.OnQuestion(amqpview.Gateway, g.answerQuery)
	host.OnScrape(g.collect)
	host.OnBacklogs(g.collectQueues)
	host.OnStatus(g.standstills)
	g.running.Go(func() {
		tick, changed := time.Tick(tickEvery), g.reconcileVirtualHosts()
		for n := 0; ; n++ {
			select {
			case <-changed:
				changed = g.reconcileVirtualHosts()
			case <-tick:
				for _, c := range g.connections() {
					c.checkVersion()
					c.checkRealm()
					c.checkFitness()
					c.tick(n)
				}
			case <-g.ctx.Done():
				return
			}
			g.closeIdleClients()
		}
	})
	return g
}

// Serve implements [inproc.ConnGateway].
func (g *gateway) Serve(socket net.Conn) {
	c := newConnection(g, socket)
	defer c.inputMemory.close()
	g.mu.Lock()
	if g.stopping.Load() {
		g.mu.Unlock()
		return
	}
	g.mu.connections[c.number] = c
	g.serving.Add(1)
	g.mu.Unlock()
	defer func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.mu.connections, c.number)
		g.serving.Done()
	}()
	c.serve()
}

// Stop implements [inproc.ConnGateway].
func (g *gateway) Stop() {
	g.mu.Lock()
	g.stopping.Store(true)
	g.mu.Unlock()
	g.closeIdleClients()
	for _, c := range g.connections() {
		c.beginShutdown(errStopping)
	}
	late := time.AfterFunc(stopTime, func() {
		g.cancel()
		for _, c := range g.connections() {
			_ = c.socket.Close() // the server closes it again
		}
	})
	g.serving.Wait()
	late.Stop()
	g.cancel()
	g.running.Wait()
}

func (g *gateway) connections() []*connection {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Values(g.mu.connections))
}

// openConnections returns those that have logged in, and have not begun to close.
func (g *gateway) openConnections() []*connection {
	return slices.DeleteFunc(g.connections(), func(c *connection) bool { return !c.opened.Load() || c.ctx.Err() != nil })
}

// isOpen reports whether the connection with a number exists, and has not begun to close.
func (g *gateway) isOpen(number int64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.mu.connections[number]
	return c != nil && c.ctx.Err() == nil && !c.finishing.Load()
}

func (g *gateway) virtualHosts() map[string]*virtualHost {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.mu.hosts)
}

// known returns the host once it has a cache of the topology, and nil before. It also returns nil while the topology is unreadable.
func (v *virtualHost) known() *vhost.Host {
	select {
	case <-v.opened:
		if v.host.Known() && v.host.Unreadable() == nil {
			return v.host
		}
	default:
	}
	return nil
}

// unreadable returns why the gateway does not understand the stored topology, or nil.
func (v *virtualHost) unreadable() error {
	select {
	case <-v.opened:
		return v.host.Unreadable()
	default:
		return nil
	}
}

// checkVersion ends a connection whose virtual host the gateway does not understand. So an idle client moves to another server too.
func (c *connection) checkVersion() {
	if !c.opened.Load() {
		return
	}
	if err := c.vhost.unreadable(); err != nil {
		c.fail(err)
	}
}

// checkRealm ends the connection of a program when the realm begins to wait for its data. So the client can move to the other realm.
func (c *connection) checkRealm() {
	err := c.gateway.server.AwaitsData()
	if err != nil && c.opened.Load() && !c.isDirect() {
		c.fail(wire.Errorf(wire.ConnectionForced, "%v", err))
	}
}

// reconcileVirtualHosts opens and closes virtual hosts as the definition says. It returns a channel that is closed when that may have changed.
func (g *gateway) reconcileVirtualHosts() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	list, changed := g.server.VirtualHosts()
	for name, v := range g.mu.hosts {
		if !slices.Contains(list, v.VirtualHost) {
			delete(g.mu.hosts, name)
			v.close()
		}
	}
	for _, defined := range list {
		if g.mu.hosts[defined.Name] == nil && !g.stopping.Load() {
			v := &virtualHost{VirtualHost: defined, opened: make(chan struct{})}
			v.ctx, v.close = context.WithCancel(g.ctx)
			g.mu.hosts[v.Name] = v
			g.running.Go(func() { g.keepOpen(v) })
		}
	}
	return changed
}

// virtualHost returns a virtual host by its name, or nil.
func (g *gateway) virtualHost(name string) *virtualHost {
	g.reconcileVirtualHosts() // the definition may be newer than the last look at it
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.hosts[name]
}

// keepOpen holds a virtual host open until it is closed. Its stores may come later than its definition.
func (g *gateway) keepOpen(v *virtualHost) {
	for tries := 1; v.ctx.Err() == nil; tries++ {
		err := g.runVirtualHost(v)
		if tries == 50 && v.ctx.Err() == nil {
			g.server.Logger().Warn("AMQP: cannot open a virtual host, and goes on trying", slog.String("vhost", v.Name), slog.Any("err", err))
		}
		select {
		case <-time.After(min(time.Duration(tries)*10*time.Millisecond, time.Second)):
		case <-v.ctx.Done():
		}
	}
}

func (g *gateway) runVirtualHost(v *virtualHost) error {
	keeper := g.server.Keeper(v.VirtualHost)
	c, err := g.connect(v.ctx, "amqp-keeper", func() net.Conn { return g.server.DialLean(keeper) })
	if err != nil {
		return err
	}
	defer closeNow(c)
	lost := func() {
		for _, c := range g.connections() {
			if c.owns.Load() && c.vhost == v {
				c.fail(wire.Errorf(wire.ConnectionForced, "this server was cut off from its cluster, or that was restored; "+
					"the consumers and exclusive queues of the connection are gone"))
			}
		}
	}
	h, err := vhost.Open(v.ctx, c, vhost.Options{
		ShortOfMemory: g.server.ShortOfMemory,
		HasFullDisks:  func() bool { return g.server.HasFullDisks(v.Topology) },
		Unrouted:      func(exchange, key string) { g.noteUnrouted(v.Name, exchange, key) },

		Name: v.Name, Messages: v.Messages, Topology: v.Topology, Letters: v.Letters, Server: g.server.Name(), Logger: g.server.Logger(),
		JoinGroup: true, Lost: lost, IsOpen: g.isOpen, Stopping: g.stopping.Load,
	})
	if err != nil {
		return err
	}
	v.host = h
	close(v.opened)
	<-v.ctx.Done()
	h.Close()
	return nil
}
