package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/realm/catalog"
)

// Servers without a replica of the realm group get views of the realm from those that have
// one. Every server keeps the newest view on disk.

// follow watches the core servers. It runs on servers without a replica of the realm
// group.
func (n *realmNode) follow(ctx context.Context) { n.followWhile(ctx, func() bool { return true }) }

// keepUp follows the other core servers while this server's replica may not know the newest
// view: it knows no leader, or leaves the group.
func (n *realmNode) keepUp(ctx context.Context) {
	n.followWhile(ctx, func() bool {
		g := n.group()
		if g == nil || !n.isCore() {
			return true
		}
		leader, _ := g.Leader()
		return leader == 0
	})
}

// joinPatience is how long a new server waits for the core servers before it logs why they do not
// answer: they may have been started at the same time.
const joinPatience = 3 * time.Second

// followWhile asks one server after the other for a newer view, whenever needed returns true. It
// stays with a core server as long as that has newer views.
func (n *realmNode) followWhile(ctx context.Context, needed func() bool) {
	told := time.Now().Add(joinPatience - time.Minute) // when an error was logged last
	for i := 0; ctx.Err() == nil; i++ {
		wait := realmRetry
		if places := n.places(); !needed() {
			wait = lookEvery / 4
		} else if len(places) > 0 {
			c := places[i%len(places)]
			newer, err := n.fetch(ctx, c)
			switch {
			case err != nil:
				n.logger.Debug("core server does not answer", "peer", c.Name, "err", err)
				if n.view() == nil && time.Since(told) > time.Minute {
					told = time.Now()
					n.logger.Warn("this server does not know the realm yet, because a core server does not answer", "peer", c.Name, "err", err)
				}
			case newer && slices.ContainsFunc(n.known().core, func(o CoreServer) bool { return o.Name == c.Name }):
				i--
				continue
			default:
				continue
			}
		}
		pause(ctx, wait)
	}
}

// places returns where to look for the realm: the core servers, and those in --core.
func (n *realmNode) places() []CoreServer {
	list := n.others()
	for _, c := range n.listed {
		if c.Name != n.server.config.Name && !slices.ContainsFunc(list, func(o CoreServer) bool { return o.Addr == c.Addr }) {
			list = append(list, c)
		}
	}
	return list
}

// fetch asks a server for a newer view, and reports whether it had one. The server answers when
// there is one, or after a while. While the core servers change, it may not hear of newer views
// itself, so this server soon asks the next one.
func (n *realmNode) fetch(ctx context.Context, c CoreServer) (newer bool, err error) {
	var have []byte
	patience := viewWait + 5*time.Second
	if v := n.view(); v != nil {
		have = viewSum(v.Encode())
		if v.CoreChanging {
			patience = lookEvery / 2
		}
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	body, err := viewCall.askAt(ctx, n.server, c.Addr, have)
	if err != nil || len(body) == 0 {
		return false, err
	}
	v, err := catalog.DecodeView(body)
	if err != nil {
		return false, err
	}
	if !n.advance(v) {
		return false, fmt.Errorf("server %s has an older view of the realm, revision %d", c.Name, v.Revision)
	}
	return true, nil
}

// viewSum returns the checksum in an encoded view.
func viewSum(encoded []byte) []byte { return encoded[4:8] }

// cache saves the view to disk whenever it changes.
func (n *realmNode) cache(ctx context.Context) {
	for {
		_, changed := n.watch()
		if err := n.saveView(); err != nil {
			n.logger.Error("the view of the realm was not cached", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// saveView writes the newest view to disk.
func (n *realmNode) saveView() error {
	n.caches.Lock()
	defer n.caches.Unlock()
	if v := n.view(); v != nil && v.Founded {
		return writeFile(n.server.config.Data, viewFile, v.Encode())
	}
	return nil
}

// onView answers a server that asks for a view other than the one it has.
func (n *realmNode) onView(ctx context.Context, have []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, viewWait)
	defer cancel()
	for {
		v, changed := n.watch()
		if v != nil && v.Founded {
			if encoded := v.Encode(); string(viewSum(encoded)) != string(have) {
				return encoded, nil
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, nil
		}
	}
}
