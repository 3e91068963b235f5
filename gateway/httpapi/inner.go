package httpapi

import (
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/realm"
)

// virtualHostView names the stores of a virtual host. Each has an endpoint of its name.
type virtualHostView struct {
	Name        string   `json:"name"`
	Cluster     string   `json:"cluster"`
	Store       string   `json:"store"`        // of its messages
	InnerStores []string `json:"inner_stores"` // of its topology, and of its letters
}

func virtualHostViews(r *realm.Realm) (views []virtualHostView) {
	for _, v := range r.VirtualHosts {
		messages, topology, letters := v.Stores()
		views = append(views, virtualHostView{v.Name, v.Cluster, messages, []string{topology, letters}})
	}
	return views
}

// hidden tells which parts of virtual hosts a list leaves out. It has their stores, with true for the inner ones.
type hidden map[string]bool

// hidden hides nothing unless the request says inner=false, because programs may rely on complete lists.
func (c *call) hidden() hidden {
	if httpjson.ValueOr(c.Params, "inner", true) {
		return nil
	}
	h := hidden{}
	for _, v := range c.api.server.Definition().VirtualHosts {
		messages, topology, letters := v.Stores()
		h[messages], h[topology], h[letters] = false, true, true
	}
	return h
}

func (h hidden) store(name string) bool { return h[name] }

func (h hidden) durable(store, name string) bool {
	inner, virtual := h[store]
	_, waits := deadletter.Parse(name)
	return inner || virtual && waits
}
