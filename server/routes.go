package server

import (
	"cmp"
	"net"
	"net/http"
	"strings"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/inproc"
	"github.com/perdure/perdure/server/internal/rpc/ops"
)

// newWeb returns an HTTP listener. Programs that log in without TLS use names that the server cannot know, such as that of its container.
// A secured realm may answer under these: a foreign page has no password, and the browser gives it no cookie of another name.
func (s *Server) newWeb(most int) *ops.Listener {
	l := ops.New(s.process, s.meter, most, s.config.opsHosts())
	l.Proxies = *s.proxies
	if len(s.guard.PlainLogins) > 0 {
		l.AnyHost = s.guard.Secured
	}
	return l
}

// webRoutes returns everything that the operators' listener serves.
func (s *Server) webRoutes(network Network) http.Handler {
	mux, gateway := http.NewServeMux(), &Gateway{s}
	for pattern, problems := range probes {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) { ops.Reply(w, problems(s)) })
	}
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		if err := gateway.mayScrape(r); err != nil {
			ops.Refuse(w, r, err)
			return
		}
		s.report.ServeMetrics(w, r)
	})
	if s.config.NoAdminAPI || network.API == nil {
		return mux
	}
	api := network.API(gateway)
	mux.Handle("/api/", api)
	if network.Console != nil {
		mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
			if err := gateway.CheckHost(r); err != nil {
				ops.Refuse(w, r, err)
				return
			}
			network.Console.ServeHTTP(w, r)
		})
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/api/") { // the mux would redirect a path with .. to another object
			api.ServeHTTP(w, r)
		} else {
			mux.ServeHTTP(w, r)
		}
	})
}

// probes are open to everyone who reaches the listener. /livez answers as long as the process works. /readyz
// reports whether the server does everything that the realm requires of it, and if not, why.
var probes = map[string]func(*Server) (problems []string){
	"GET /livez":  func(*Server) []string { return nil },
	"GET /readyz": func(s *Server) []string { return s.report.Unready() },
}

// serveData serves the data API on l.
func (s *Server) serveData(network Network, l net.Listener) {
	s.httpAddr, s.http = l.Addr().String(), s.newWeb(0)
	s.data = network.DataAPI(s.host, inproc.Web{
		Address: s.httpAddr, Origins: ops.GivenOrigins(s.config.HTTPOrigins), CheckHost: s.http.CheckHost,
	})
	s.http.ServePrograms(s.clients.Beside(s.clientTLS().Programs(l)), s.withProbes(s.data))
}

// serveManagement serves RabbitMQ's management API on l. The AMQP gateway is open.
func (s *Server) serveManagement(network Network, l net.Listener) {
	s.amqpAPIAddr, s.amqpAPI = l.Addr().String(), s.newWeb(0)
	s.management = network.AMQPAPI(s.host, s.amqpGateway, inproc.Web{
		Address: s.amqpAPIAddr, CheckHost: s.amqpAPI.CheckHost, Door: s.amqpAddr, TLS: s.config.TLSCert != "",
		Admit: func(r *http.Request, who access.Principal) error { return s.refusesStranger(r, who, "management API") },
	})
	s.amqpAPI.ServePrograms(s.clients.Beside(s.clientTLS().Programs(l)), s.withProbes(s.management))
	s.process.Logger.Info("serving the management API of AMQP", "amqp_api", s.amqpAPIAddr)
}

// withProbes adds the probes to a gateway. Its /readyz tells a load balancer only whether this server accepts requests
// and can serve a cluster, because the server relays them to leaders that its own services do not concern.
func (s *Server) withProbes(gateway http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var problems []string
		switch r.URL.Path {
		case "/readyz":
			if err := cmp.Or(s.host.Stopping(), s.host.Forming(), s.report.ServesNothing()); err != nil {
				problems = append(problems, fault.Of(err).Text)
			}
		case "/livez":
		default:
			gateway.ServeHTTP(w, r)
			return
		}
		ops.Reply(w, problems)
	})
}

// mayScrape returns why a request may not read the metrics, or nil.
func (g *Gateway) mayScrape(r *http.Request) error {
	// Scrapers on other machines use names that the server cannot know.
	if ops.OverLoopback(r) {
		if err := g.CheckHost(r); err != nil {
			return err
		}
	}
	if err := g.Closed(r, true); err != nil {
		return err
	}
	if !g.s.guard.Secured() && ops.FromThisMachine(r) {
		return nil
	}
	who, err := g.Identify(r, r.Header.Values("Authorization"))
	if err == nil {
		err = g.Permit(who, realm.MayReadRealm)
	}
	if err != nil {
		g.Record(who, "HTTP", "GET /metrics", err)
	}
	return err
}
