package recovery

import (
	"slices"

	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// The keys of a virtual host's topology change only together, and programs declare their queues again after a promotion.
// So a recovery leaves that store out, and finds a queue by its name. Package queuename knows how a durable encodes that name.

// virtualStore reports whether a store has the messages of a virtual host, or its topology.
func virtualStore(v *catalog.View, name string) (hasMessages, hasTopology bool) {
	if v == nil || v.Realm == nil {
		return false, false
	}
	for _, host := range v.Realm.VirtualHosts {
		if m, t, _ := host.Stores(); name == m || name == t {
			return name == m, name == t
		}
	}
	return false, false
}

// queueOf returns the name of a durable's queue, or "". It returns only the start of a long name.
func queueOf(durable string) string {
	queue, _ := queuename.Split(durable)
	return queue
}

// isServerNamed reports whether a durable is that of a server-named queue. No program can declare such a queue again.
func isServerNamed(durable string) bool {
	queue := queueOf(durable)
	return queue != "" && topology.Reserved(queue)
}

// queueIndex finds the present durable of a queue that was declared again.
type queueIndex struct {
	byStem map[string]string // the keys are the durables' names without their ids
	ids    map[string]bool
}

func newQueueIndex() queueIndex { return queueIndex{map[string]string{}, map[string]bool{}} }

// indexQueues returns the index of a store's queues.
func indexQueues(svc *service.Core, st store.Store) queueIndex {
	index := newQueueIndex()
	svc.Durables(st.ID(), func(d store.Durable) bool {
		index.add(d.Name())
		return true
	})
	return index
}

func (index queueIndex) add(durable string) {
	queue := queueOf(durable)
	key := queuename.Stem(queue)
	index.ids[queuename.IDOf(durable)] = true
	if _, twice := index.byStem[key]; twice || queue == "" || len(key) >= queuename.MaxStem {
		durable = ""
	}
	index.byStem[key] = durable
}

// durableOf returns the durable of a queue. It returns "" if there is none, if there are two, or if the name may be truncated.
func (index queueIndex) durableOf(queue string) string { return index.byStem[queuename.Stem(queue)] }

// awaitedBy returns the id of the present queue that a dead-letter buffer waits for, or "".
func (index queueIndex) awaitedBy(x deadletter.Buffer) string {
	if x.ToID == "" || index.ids[x.ToID] {
		return x.ToID
	}
	return queuename.IDOf(index.durableOf(x.To))
}

// deadLetteredFrom returns the durable in which a message of a virtual host's dead-letter store has died, or "".
func deadLetteredFrom(b message.Batch, i int, durables []string) string {
	if !slices.Contains(durables, realm.LettersDurable) {
		return ""
	}
	values := b.HeaderValues(message.HeaderDurable)
	name, _ := values.Value(i)
	return string(name)
}

// virtualHostStores returns the stores of the virtual host whose messages or dead letters a store has, or "".
func virtualHostStores(v *catalog.View, name string) (messages, letters string) {
	for i := 0; v != nil && v.Realm != nil && i < len(v.Realm.VirtualHosts); i++ {
		if m, _, l := v.Realm.VirtualHosts[i].Stores(); name == m || name == l {
			return m, l
		}
	}
	return "", ""
}

// containsQueue reports whether one of some durables is of the same queue as d. That may have been declared again.
func containsQueue(durables []string, d store.Durable) bool {
	return slices.ContainsFunc(durables, func(name string) bool { return queueOf(name) == queueOf(d.Name()) })
}
