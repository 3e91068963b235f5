package vhosts

import (
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// Loadable returns why the stores of a file may not replace those with some names, or nil. It runs in a turn of the group.
//
// The messages and the topology of a virtual host must be of one moment. One of them may come alone if no queue can lose its other half: for example,
// the messages after a purge by mistake, or the topology after its loss.
func (hs *Hosts) Loadable(m *store.Machine, names []string, file *statefile.Manifest) error {
	for i, name := range names {
		h := hs.hostOf(name)
		if h == nil || slices.Contains(names, h.messages) && slices.Contains(names, h.topology) {
			continue
		}
		if why := h.whyNotAlone(m, name, &file.Stores[i]); why != "" {
			return fault.Newf(perdurepb.Reason_REASON_LOAD_REFUSED, "store %s is only a part of virtual host %s, and %s; load the stores %s, %s and %s together, "+
				"or add the saved messages of one queue with perdure state export --durable QUEUE and %s",
				name, h.name, why, h.messages, h.topology, h.letters, command("store import", h.messages))
		}
	}
	return nil
}

// whyNotAlone says why a saved store cannot replace a store of the virtual host alone, or returns "".
func (h *host) whyNotAlone(m *store.Machine, name string, saved *statefile.StoreSummary) string {
	queues := h.durablesOfQueues(m)
	switch st, _ := m.StoreByName(name); {
	case len(queues) == 0, name == h.letters && st.Untouched():
		return ""
	case name == h.letters:
		return "its saved dead letters may have reached their queues already"
	case name == h.topology:
		return "its newer queues would be lost"
	}
	for _, d := range saved.Durables {
		if id := queuename.IDOf(d.Name); id != "" && !queues[d.Name] && d.Pending > 0 {
			return "the file has messages of a queue that was deleted since"
		}
		delete(queues, d.Name)
	}
	if len(queues) > 0 {
		return "the file lacks some of its queues"
	}
	return ""
}

// durablesOfQueues returns the names of the durables that have an entry in the topology.
func (h *host) durablesOfQueues(m *store.Machine) map[string]bool {
	entries, hasTopology := h.topologyIn(m)
	messages, hasMessages := m.StoreByName(h.messages)
	if !hasTopology || !hasMessages {
		return nil
	}
	names := map[string]bool{}
	m.Durables(messages.ID(), func(d store.Durable) bool {
		if id := queuename.IDOf(d.Name()); id != "" && valueOf(entries, topology.QueuePrefix+id).ID != 0 {
			names[d.Name()] = true
		}
		return true
	})
	return names
}
