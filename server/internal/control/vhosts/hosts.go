package vhosts

import (
	"fmt"
	"strings"
	"sync/atomic"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/state/route"
)

// Hosts knows the virtual hosts of a server's realm. Its methods may be called concurrently.
type Hosts struct {
	finder *route.Finder
	guard  *guard.Guard
	index  atomic.Pointer[index]
	sound  atomic.Pointer[map[string]bool] // see examination
}

// New returns the virtual hosts of the realm that a finder knows.
func New(finder *route.Finder, gd *guard.Guard) *Hosts {
	hs := &Hosts{finder: finder, guard: gd}
	hs.index.Store(&index{})
	hs.sound.Store(&map[string]bool{})
	return hs
}

// host is a virtual host with the names of its stores, which are also those of its endpoints.
type host struct{ name, messages, topology, letters string }

// index has the virtual hosts of one definition.
type index struct {
	of      *realm.Realm
	all     []*host
	byStore map[string]*host
}

func (hs *Hosts) current() *index {
	x, v := hs.index.Load(), hs.finder.Realm.View()
	if v == nil || v.Realm == nil || v.Realm == x.of {
		return x
	}
	x = &index{of: v.Realm, byStore: map[string]*host{}}
	for _, defined := range v.Realm.VirtualHosts {
		h := &host{name: defined.Name}
		h.messages, h.topology, h.letters = defined.Stores()
		x.all = append(x.all, h)
		x.byStore[h.messages], x.byStore[h.topology], x.byStore[h.letters] = h, h, h
	}
	hs.index.Store(x)
	return x
}

// hostOf returns the virtual host that has a store or an endpoint, or nil.
func (hs *Hosts) hostOf(store string) *host {
	if !storename.MayBeVirtual(store) {
		return nil
	}
	return hs.current().byStore[store]
}

// command returns a command line that a user can paste.
func command(verb string, arguments ...string) string {
	words := []string{"perdure", verb}
	for _, a := range arguments {
		words = append(words, usertext.ShellQuote(strings.ToValidUTF8(a, "?")))
	}
	return strings.Join(words, " ")
}

// command returns a command of perdure amqp for the virtual host.
func (h *host) command(verb string, arguments ...string) string {
	if h.name != "/" {
		arguments = append(arguments, "--vhost", h.name)
	}
	return command("amqp "+verb, arguments...)
}

func refusal(format string, args ...any) *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, format, args...)
}

// withReason gives a refusal another reason.
func withReason(reason perdurepb.Reason, f *fault.Fault) *fault.Fault {
	return fault.Newf(reason, "%s", f.Text)
}

// innerRefusal returns the refusal of a change to the store of the topology or of the letters.
func (h *host) innerRefusal(store string) *fault.Fault {
	if store == h.topology {
		return refusal("store %s has the queues, exchanges and bindings of virtual host %s, and is not a backlog; "+
			"empty a queue with %s, delete it with %s, and add queues with perdure amqp import",
			store, h.name, h.command("purge", "QUEUE"), h.command("delete", "QUEUE"))
	}
	return refusal("store %s has the dead letters of virtual host %s only on their way to their next queue, and the servers move them; %s",
		store, h.name, h.aboutLetters())
}

func (h *host) aboutLetters() string {
	return fmt.Sprintf("in the queue that gets them, read them with %s, retry them with %s, or delete them with %s",
		h.command("browse", "QUEUE"), h.command("move", "QUEUE"), h.command("purge", "QUEUE"))
}
