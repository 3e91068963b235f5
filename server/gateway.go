package server

import (
	"maps"
	"net"
	"net/http"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/history"
	"github.com/perdure/perdure/server/inproc"
	"github.com/perdure/perdure/server/internal/rpc/ops"
	"github.com/perdure/perdure/server/meter"
)

// Gateway is what the admin API needs of its server. It finds out who sent an HTTP request, and opens
// gRPC connections in that user's name. The server guards and records their calls like those of every
// client. Its errors are of type *fault.Fault. Its methods may be called concurrently.
type Gateway struct{ s *Server }

// Name returns the name of the server.
func (g *Gateway) Name() string { return g.s.config.Name }

// Address returns the address under which servers name this one to clients.
func (g *Gateway) Address() string { return g.s.host.Address() }

// StateDir returns the directory of saved states.
func (g *Gateway) StateDir() string { return g.s.config.stateDir() }

// Backups returns the state of the scheduled backups of the realm. It is zero if the server makes none. The caller checks the permission.
func (g *Gateway) Backups() inproc.BackupStatus { return g.s.backupStatus() }

func (s *Server) backupStatus() inproc.BackupStatus {
	if b := s.backups.Load(); b != nil {
		return (*b).Status()
	}
	return inproc.BackupStatus{}
}

// Connections returns how many connections the operators' listener accepts.
func (g *Gateway) Connections() int { return g.s.ops.Most }

// Meter returns the meter that admits the requests.
func (g *Gateway) Meter() *meter.Meter { return g.s.meter }

// Metered returns the request whose answer w writes.
func (g *Gateway) Metered(w http.ResponseWriter) *meter.Request { return ops.Metered(w) }

// Secured reports whether the realm definition has the section security.
func (g *Gateway) Secured() bool { return g.s.guard.Secured() }

// Encrypted reports whether a request came over TLS.
func (g *Gateway) Encrypted(r *http.Request) bool { return ops.TLSOf(r) != nil }

// Identify returns who sent a request: the user of the values of a header Authorization or, without
// any, of the certificate. The user may be anonymous. With an error, the principal has what the audit
// log may say.
func (g *Gateway) Identify(r *http.Request, authorization []string) (access.Principal, error) {
	return g.s.host.Identify(r, authorization)
}

// Resume returns a user who logged in earlier as the sender of a request. It fails if the password or
// token is not valid any more, or if others could have read the request. --plain-logins covers the session of a password.
func (g *Gateway) Resume(r *http.Request, who access.Principal) (access.Principal, error) {
	who.Address, who.Private = r.RemoteAddr, ops.TLSOf(r) != nil || ops.OverLoopback(r)
	if !who.Private && (who.Method != access.Password || !g.s.guard.PlainLogins.Covers(r)) {
		return who, fault.Newf(perdurepb.Reason_REASON_UNAUTHENTICATED, "the browser sent its session over a connection without TLS, on which others can read it; connect with TLS, and log in again")
	}
	return who, g.s.guard.Access.Still(who)
}

// Closed returns an error while the server does not know its realm. Only a diagnosis for its own
// machine passes then.
func (g *Gateway) Closed(r *http.Request, diagnosis bool) error {
	return g.s.guard.Closed(diagnosis && ops.FromThisMachine(r))
}

// Admit returns why the sender of a request may not make any call, or nil.
func (g *Gateway) Admit(r *http.Request, who access.Principal) error {
	if err := g.s.guard.PermitUser(who); err != nil {
		return err
	}
	return g.s.refusesStranger(r, who, "admin API")
}

// refusesStranger returns why an API for operators does not serve an anonymous request, or nil.
// Operators open such a listener for probes and scrapes, often to more machines than the one for clients.
func (s *Server) refusesStranger(r *http.Request, who access.Principal, api string) error {
	if who.Method == access.Anonymous && !ops.FromThisMachine(r) && !s.config.OpenAdminAPI {
		return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED,
			"the %s refuses anonymous requests from other machines; secure the server and log in, or start it with --open-admin-api", api)
	}
	return nil
}

// Permit returns why a user does not have a permission on the realm, or on all clusters. It is for
// work that the API does itself, without a call.
func (g *Gateway) Permit(who access.Principal, p realm.Permission) error {
	return g.s.guard.PermitAll(who, p)
}

// PermitStore returns why a user may not administer the cluster of a store.
func (g *Gateway) PermitStore(who access.Principal, store string) error {
	return g.s.guard.PermitStore(who, store)
}

// Record writes to the audit log what the API did or refused itself.
func (g *Gateway) Record(who access.Principal, action, object string, err error) {
	g.s.host.Record(who, action, object, err)
}

// RecordFailure is Record for work that has failed, with a reason that a server may not have.
func (g *Gateway) RecordFailure(who access.Principal, action, object, reason string) {
	g.s.guard.RecordFailure(who, action, object, reason)
}

// Definition returns the realm definition that the server has. It is empty before the first one.
// The caller checks the permission, and must not change it.
func (g *Gateway) Definition() *realm.Realm {
	if v := g.s.realm.View(); v != nil && v.Realm != nil {
		return v.Realm
	}
	return &realm.Realm{}
}

// StoreCount returns how many stores the definition gives to a cluster, or to one of its parts.
func (g *Gateway) StoreCount(cluster uint64) int {
	if v := g.s.realm.View(); v != nil && v.ClusterByID(cluster) != nil {
		return len(v.ClusterByID(cluster).Stores)
	}
	return 0
}

// History returns the rates and backlogs of a durable, of a store, or without names of all stores. The caller
// checks the permission.
func (g *Gateway) History(store, durable string, since time.Time) ([]history.Point, error) {
	of := history.Subject{Store: store, Durable: durable}
	if v := g.s.realm.View(); store != "" && v != nil {
		c, _ := v.StoreNamed(store)
		if c == nil {
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "the realm has no store %.300q", store)
		}
		of.Cluster = c.ID
	}
	return g.s.history.Points(of, since), nil
}

// Standing says what a user may do, so that a page can offer only that.
type Standing struct {
	Realm    string   `json:"realm"`
	Revision uint64   `json:"revision"` // of the definition, from which the permissions follow
	Login    []string `json:"login"`    // the methods that the server accepts on the connection
	May      struct {
		ReadRealm     bool     `json:"read_realm"`
		WriteRealm    bool     `json:"write_realm"`
		AdministerAll bool     `json:"administer_all"`
		Administer    []string `json:"administer"` // clusters and their parts
		Publish       []string `json:"publish"`    // endpoints
		Browse        []string `json:"browse"`
	} `json:"may"`
}

// Standing returns what the sender of a request may do. who is nil if the sender was not admitted.
func (g *Gateway) Standing(r *http.Request, who *access.Principal) Standing {
	return g.standing(r, who, true)
}

// BriefStanding is Standing without the endpoints, of which there may be many.
func (g *Gateway) BriefStanding(r *http.Request, who *access.Principal) Standing {
	return g.standing(r, who, false)
}

func (g *Gateway) standing(r *http.Request, who *access.Principal, endpoints bool) Standing {
	v, encrypted := g.s.realm.View(), g.Encrypted(r)
	t := Standing{Login: []string{}}
	t.May.Administer, t.May.Publish, t.May.Browse = []string{}, []string{}, []string{}
	if encrypted && g.s.tls.Members {
		t.Login = append(t.Login, string(access.Certificate))
	}
	defined := v != nil && v.Realm != nil
	private := encrypted || ops.OverLoopback(r)
	if defined && v.Realm.Security != nil && (private || g.s.guard.PlainLogins.Covers(r)) {
		t.Login = append(t.Login, string(access.Password))
		if private && len(v.Realm.Security.Issuers) > 0 {
			t.Login = append(t.Login, string(access.Token))
		}
	}
	if who == nil {
		return t
	}
	may := func(p realm.Permission, on realm.Object) bool {
		return !defined || v.Realm.Security.Allows(who.Subject, p, on)
	}
	t.May.ReadRealm, t.May.WriteRealm = may(realm.MayReadRealm, realm.Object{}), may(realm.MayWriteRealm, realm.Object{})
	t.May.AdministerAll = may(realm.MayAdminister, realm.Object{})
	if !defined {
		return t
	}
	t.Realm, t.Revision = v.Realm.Name, v.Revision
	for i := range v.Clusters {
		if c := &v.Clusters[i]; may(realm.MayAdminister, realm.Object{Cluster: c.Defined()}) {
			t.May.Administer = append(t.May.Administer, c.Name)
		}
	}
	if !endpoints {
		return t
	}
	for _, name := range slices.Sorted(maps.Keys(v.Endpoints)) {
		on := v.EndpointObject(name)
		if may(realm.MayPublish, on) {
			t.May.Publish = append(t.May.Publish, name)
		}
		if may(realm.MayBrowse, on) {
			t.May.Browse = append(t.May.Browse, name)
		}
	}
	return t
}

// Stopping returns an error if the server takes no more calls.
func (g *Gateway) Stopping() error { return g.s.host.Stopping() }

// Dial returns a connection to the gRPC services of the server, within the process. All calls on it
// are those of who. The server relays them to other servers as it does for every client.
func (g *Gateway) Dial(who access.Principal) net.Conn { return g.s.host.Dial(who) }

// CheckHost returns an error if a request names a host that is not known as this server.
func (g *Gateway) CheckHost(r *http.Request) error { return g.s.ops.CheckHost(r) }
