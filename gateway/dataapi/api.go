package dataapi

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/server/inproc"
)

// api is the gateway of one server. Its methods may be called concurrently.
type api struct {
	host     *inproc.Host
	web      inproc.Web
	mux      *http.ServeMux
	clients  *clients
	document func() (json.RawMessage, error) // OpenAPI

	tallies []tally // as routes
	strays  tally   // of the requests that reach no route

	running  context.Context // ends in Stop
	stop     context.CancelCauseFunc
	starting sync.RWMutex   // Stop locks it, so that requests counts none afterwards
	requests sync.WaitGroup // that were admitted
}

// Open returns the data API of a server. It is the value for server.Network.DataAPI.
func Open(host *inproc.Host, web inproc.Web) inproc.Gateway {
	a := &api{
		host: host, web: web, mux: http.NewServeMux(), document: sync.OnceValues(describe), tallies: make([]tally, len(routes)),
	}
	a.running, a.stop = context.WithCancelCause(context.Background())
	a.clients = openClients(a.running, host, web.Address)
	var patterns []string
	for i := range routes {
		// The key of a map is the rest of the path, so curl need not encode its slashes.
		route, pattern := &routes[i], strings.Replace(routes[i].pattern, "{key}", "{key...}", 1)
		a.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { a.serve(route, &a.tallies[i], w, r) })
		patterns = append(patterns, pattern)
	}
	httpjson.RefuseOthers(a.mux, patterns, "docs/reference/routes.md lists the paths, such as /v1/endpoints/default/messages", a.refuse)
	host.OnScrape(a.collect)
	return a
}

// begin counts a request, unless the server stops. The caller then calls requests.Done.
func (a *api) begin() error {
	a.starting.RLock()
	defer a.starting.RUnlock()
	if err := a.host.Stopping(); err != nil {
		return err
	}
	a.requests.Add(1)
	return nil
}

// Stop implements [inproc.Gateway].
func (a *api) Stop() {
	a.starting.Lock()
	a.stop(a.host.Stopping())
	a.starting.Unlock()
	a.host.Meter().EndWaiting(context.Cause(a.running))
	ended := make(chan struct{})
	go func() { // it ends at the latest when the server closes the connections
		a.requests.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(stopPatience):
	}
	a.clients.close()
}
