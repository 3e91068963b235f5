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

// door serves the connections of one listener.
type door struct {
	host     *inproc.Host
	ctx      context.Context // ends when the door gives up its work
	cancel   context.CancelFunc
	running  sync.WaitGroup
	serving  sync.WaitGroup
	stopping atomic.Bool
	numbers  atomic.Int64 // of connections
	channels atomic.Int64 // open ones, of all connections
	clients  sharedClients
	copies   copyRoom
	sources  sourceCount
	counts   counts

	unroutables unroutables
	refusals    refusalLimit

	mu struct {
		sync.Mutex
		connections map[int64]*connection // by number
		hosts       map[string]*virtualHost
	}
}

// counts has what the door has done since it began.
type counts struct {
	published, unroutable, refused  atomic.Uint64 // messages; the last two are parts of the first
	returned                        atomic.Uint64 // a part of unroutable
	givenUp                         atomic.Uint64 // see lane.giveUp
	delivered                       atomic.Uint64
	bets                            betCounts
	channelErrors, connectionErrors atomic.Uint64
}

// virtualHost is a virtual host of the definition. The door opens each one, because dead letters must move without connections too.
type virtualHost struct {
	inproc.VirtualHost
	host   *vhost.Host // is set before opened is closed
	opened chan struct{}
	ctx    context.Context
	close  context.CancelFunc
}

var errStopping = wire.Errorf(wire.ConnectionForced, "the server is stopping; connect to another one")

// Open returns the door of a server.
func Open(host *inproc.Host) inproc.Door {
	d := &door{host: host}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	d.mu.connections, d.mu.hosts = map[int64]*connection{}, map[string]*virtualHost{}
	_, forBodies := host.Meter().Bytes(meter.Works)
	d.copies.most, d.copies.report = forBodies/2, host.Meter().CountAside
	d.sources.short = host.ShortOfMemory
	host.OnQuestion(amqpview.Gateway, d.answer)
	host.OnScrape(d.collect)
	host.OnBacklogs(d.collectQueues)
	d.running.Go(func() {
		tick, changed := time.Tick(tickEvery), d.matchRealm()
		for n := 0; ; n++ {
			select {
			case <-changed:
				changed = d.matchRealm()
			case <-tick:
				for _, c := range d.connections() {
					c.checkVersion()
					c.checkFitness()
					c.tick(n)
				}
			case <-d.ctx.Done():
				return
			}
			d.closeIdleClients()
		}
	})
	return d
}

// Serve implements [inproc.Door].
func (d *door) Serve(socket net.Conn) {
	c := newConnection(d, socket)
	defer c.admission.close()
	d.mu.Lock()
	if d.stopping.Load() {
		d.mu.Unlock()
		return
	}
	d.mu.connections[c.number] = c
	d.serving.Add(1)
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.mu.connections, c.number)
		d.serving.Done()
	}()
	c.serve()
}

// Stop implements [inproc.Door].
func (d *door) Stop() {
	d.mu.Lock()
	d.stopping.Store(true)
	d.mu.Unlock()
	d.closeIdleClients()
	for _, c := range d.connections() {
		c.part(errStopping)
	}
	late := time.AfterFunc(stopTime, func() {
		d.cancel()
		for _, c := range d.connections() {
			_ = c.socket.Close() // the server closes it again
		}
	})
	d.serving.Wait()
	late.Stop()
	d.cancel()
	d.running.Wait()
}

func (d *door) connections() []*connection {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Values(d.mu.connections))
}

// openConnections returns those that have logged in, and have not begun to close.
func (d *door) openConnections() []*connection {
	return slices.DeleteFunc(d.connections(), func(c *connection) bool { return !c.opened.Load() || c.ctx.Err() != nil })
}

// isOpen reports whether the connection with a number exists, and has not begun to close.
func (d *door) isOpen(number int64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.mu.connections[number]
	return c != nil && c.ctx.Err() == nil && !c.finishing.Load()
}

func (d *door) virtualHosts() map[string]*virtualHost {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.mu.hosts)
}

// known returns the host once it has a copy of the topology, and nil before. It also returns nil while the topology is unreadable.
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

// unreadable returns why the door does not understand the stored topology, or nil.
func (v *virtualHost) unreadable() error {
	select {
	case <-v.opened:
		return v.host.Unreadable()
	default:
		return nil
	}
}

// checkVersion ends a connection whose virtual host the door does not understand. So an idle client moves to another server too.
func (c *connection) checkVersion() {
	if !c.opened.Load() {
		return
	}
	if err := c.vhost.unreadable(); err != nil {
		c.fail(err)
	}
}

// matchRealm opens and closes virtual hosts as the definition says. It returns a channel that is closed when that may have changed.
func (d *door) matchRealm() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	list, changed := d.host.VirtualHosts()
	for name, v := range d.mu.hosts {
		if !slices.Contains(list, v.VirtualHost) {
			delete(d.mu.hosts, name)
			v.close()
		}
	}
	for _, defined := range list {
		if d.mu.hosts[defined.Name] == nil && !d.stopping.Load() {
			v := &virtualHost{VirtualHost: defined, opened: make(chan struct{})}
			v.ctx, v.close = context.WithCancel(d.ctx)
			d.mu.hosts[v.Name] = v
			d.running.Go(func() { d.keep(v) })
		}
	}
	return changed
}

// virtualHost returns a virtual host by its name, or nil.
func (d *door) virtualHost(name string) *virtualHost {
	d.matchRealm() // the definition may be newer than the last look at it
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.hosts[name]
}

// keep holds a virtual host open until it is closed. Its stores may come later than its definition.
func (d *door) keep(v *virtualHost) {
	for tries := 1; v.ctx.Err() == nil; tries++ {
		err := d.hold(v)
		if tries == 50 && v.ctx.Err() == nil {
			d.host.Logger().Warn("AMQP: cannot open a virtual host, and goes on trying", slog.String("vhost", v.Name), slog.Any("err", err))
		}
		select {
		case <-time.After(min(time.Duration(tries)*10*time.Millisecond, time.Second)):
		case <-v.ctx.Done():
		}
	}
}

func (d *door) hold(v *virtualHost) error {
	keeper := d.host.Keeper(v.VirtualHost)
	c, err := d.connect(v.ctx, "amqp-keeper", func() net.Conn { return d.host.DialLean(keeper) })
	if err != nil {
		return err
	}
	defer closeNow(c)
	lost := func() {
		for _, c := range d.connections() {
			if c.owns.Load() && c.vhost == v {
				c.fail(wire.Errorf(wire.ConnectionForced, "this server was cut off from its cluster, or that was restored; "+
					"the consumers and exclusive queues of the connection are gone"))
			}
		}
	}
	h, err := vhost.Open(v.ctx, c, vhost.Options{
		ShortOfMemory: d.host.ShortOfMemory,
		Unrouted:      func(exchange, key string) { d.noteUnrouted(v.Name, exchange, key) },

		Name: v.Name, Messages: v.Messages, Topology: v.Topology, Letters: v.Letters, Server: d.host.Name(), Logger: d.host.Logger(),
		Level: d.host.Level, Keeps: true, Lost: lost, IsOpen: d.isOpen, Stopping: d.stopping.Load,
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
