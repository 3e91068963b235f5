package recovery

import (
	"strings"

	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// The keys of a virtual host's topology change only together, and programs declare their queues again after a promotion.
// So a recovery leaves that store out, and finds a queue by its name. The durable of a queue has that name, a # and an id.

// mostOfQueueName is how many bytes of a queue's name its durable has.
const mostOfQueueName = 200

// virtualStore reports whether a store has the messages of a virtual host, or its topology.
func virtualStore(v *catalog.View, name string) (messages, topology bool) {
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

func queueOf(durable string) string { return durable[:max(0, strings.LastIndexByte(durable, '#'))] }

// durablesOfQueues returns the durables of a store by the names of their queues. A name that is in doubt has "".
func durablesOfQueues(svc *service.Service, st store.Store) map[string]string {
	all := map[string]string{}
	svc.Durables(st.ID(), func(d store.Durable) bool {
		queue := queueOf(d.Name())
		if _, twice := all[queue]; twice || queue == "" || len(queue) >= mostOfQueueName {
			all[queue] = ""
		} else {
			all[queue] = d.Name()
		}
		return true
	})
	return all
}

// isBuffer reports whether a durable is a dead-letter buffer.
func isBuffer(durable string) bool {
	_, ok := deadletter.Parse(durable)
	return ok
}
