package opscmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

// namesShown limits the names in a finding, because a realm may have thousands of stores.
const namesShown = 3

const backupAdvice = "give the servers backup_to with a bucket or another machine's file system, or run perdure backup regularly on another machine"

// backsUp reports whether a server backs up the whole realm. The key backup of a cluster does not count: its files stay on the servers.
func (e *examination) backsUp() bool {
	return slices.ContainsFunc(e.servers, func(d admin.Diagnosis) bool { return d.Report.GetBacksUp() })
}

// production is the checklist for production. Each item may be a choice, so it is only a note. The check
// security says where TLS is missing. backsUp says that a server backs up the whole realm, away from its own disk.
//
// It asks for no max_deliveries beside key_order, because later messages of a key pass a dead letter. ordered is from orderedDurables.
func (r *report) production(definition *realm.Realm, s *client.Status, backsUp bool, ordered map[string]bool) {
	var unlimited, endless, unsaved []string
	stores, virtual := map[string]*realm.Store{}, definition.VirtualStores()
	for _, c := range definition.Clusters {
		if !backsUp {
			unsaved = append(unsaved, c.Name)
		}
		for i, store := range c.Stores {
			if virtual[store.Name] != nil {
				continue // the definition cannot give it the keys of a store
			}
			stores[store.Name] = &c.Stores[i]
			if store.ByteLimit == 0 && store.MessageLimit == 0 {
				unlimited = append(unlimited, store.Name)
			}
			for _, d := range store.Durables {
				if d.Kind.Current() || d.KeyOrder {
					continue
				}
				if d.MaxDeliveries == 0 {
					endless = append(endless, store.Name+"/"+d.Name)
				}
			}
		}
	}
	created, unread := subscribed(s, virtual)
	created = slices.DeleteFunc(created, func(name string) bool { return ordered[name] })
	r.lacking("store", "no limit, and can fill the disk", "set byte_limit", unlimited)
	r.lacking("durable", "no max_deliveries, so a message that always fails is delivered for ever",
		"set max_deliveries, for durables that subscribers create in a template or as their own rules", append(endless, created...))
	r.lacking("durable", "no subscriber, so messages pile up", "start the subscribers, or delete durables that nobody needs", unread)
	r.virtualHosts(definition.VirtualHosts, s)
	r.lacking("cluster", "no scheduled backups that outlive the servers", backupAdvice, unsaved)
	r.otherwise("production", "stores have limits, durables have subscribers and max_deliveries or key_order, and backups are scheduled")
}

// orderedDurables returns the durables without max_deliveries that subscribers have created, and that may have key_order.
// The status does not have that rule. A durable that gets no answer counts too, so that doctor gives no harmful advice.
func orderedDurables(ctx context.Context, definition *realm.Realm, s *client.Status,
	describe func(ctx context.Context, store, name string) (*client.DurableInfo, error),
) map[string]bool {
	ordered, virtual := map[string]bool{}, definition.VirtualStores()
	ask := func(store string, d client.DurableStatus) {
		if !d.Dynamic || d.MaxDeliveries != 0 {
			return
		}
		if d.Type != realm.Shared.String() {
			return
		}
		info, err := describe(ctx, store, d.Name)
		ordered[store+"/"+d.Name] = err != nil || info.Rules.KeyOrder
	}
	for _, c := range s.Clusters {
		for _, store := range c.Stores {
			if virtual[store.Name] != nil {
				continue
			}
			for _, d := range store.Durables {
				ask(store.Name, d)
			}
		}
	}
	return ordered
}

// virtualHosts is the part of the checklist for AMQP. It leaves out the topology and the dead letters, which have no settings.
func (r *report) virtualHosts(hosts []realm.VirtualHost, s *client.Status) {
	var unlimited, endless, unread []string
	hostOf := map[string]string{} // by the store of its queues
	for _, v := range hosts {
		messages, _, _ := v.Stores()
		hostOf[messages] = v.Name
		if v.ByteLimit == 0 {
			unlimited = append(unlimited, v.Name)
		}
	}
	for _, c := range s.Clusters {
		for _, store := range c.Stores {
			host, hasQueues := hostOf[store.Name]
			if !hasQueues {
				continue
			}
			for _, d := range store.Durables {
				if _, isBuffer := deadletter.Parse(d.Name); isBuffer {
					continue
				}
				name := d.Name
				if queue, id := queuename.Split(name); id != "" {
					name = queue
				}
				name += " in " + host
				if d.MaxDeliveries == 0 {
					endless = append(endless, name)
				}
				if d.Subscribers == 0 && c.Leader != "" {
					unread = append(unread, name)
				}
			}
		}
	}
	r.lacking("virtual host", "no limit, and can fill the disk", "set byte_limit in amqp.vhosts", unlimited)
	r.lacking("queue", "no x-delivery-limit, so a message that is always requeued is delivered for ever",
		"declare queues with x-queue-type: quorum, x-delivery-limit and x-dead-letter-exchange", endless)
	r.lacking("queue", "no consumer, so messages pile up", "start the consumers, or remove unused queues with perdure amqp delete", unread)
}

// subscribed looks at the standard and shared durables that exist outside virtual hosts. It returns those that subscribers have
// created without max_deliveries, and those without a subscriber.
func subscribed(s *client.Status, virtual map[string]*realm.VirtualHost) (endless, unread []string) {
	for _, c := range s.Clusters {
		for _, store := range c.Stores {
			for _, d := range store.Durables {
				if virtual[store.Name] != nil || d.Type != realm.Standard.String() && d.Type != realm.Shared.String() {
					continue
				}
				if d.Dynamic && d.MaxDeliveries == 0 {
					endless = append(endless, store.Name+"/"+d.Name)
				}
				if d.Subscribers == 0 && c.Leader != "" { // only the leader knows the subscribers
					unread = append(unread, store.Name+"/"+d.Name)
				}
			}
		}
	}
	return endless, unread
}

// lacking adds a note about the named things, if there are any.
func (r *report) lacking(noun, lack, advice string, names []string) {
	if len(names) == 0 {
		return
	}
	list, verb := usertext.Shown(strings.Join(names[:min(len(names), namesShown)], ", ")), "have"
	if len(names) > namesShown {
		list += fmt.Sprintf(" and %s more", cli.Grouped(len(names)-namesShown))
	} else if len(names) == 1 {
		verb = "has"
	}
	r.add("production", note, "", advice, "%s %s %s: %s", cli.CountOf(len(names), noun), verb, lack, list)
}
