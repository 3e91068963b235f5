package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

// An old site that is cut off from the promoted one still answers its clients. So in a realm with sites, the client
// asks servers of both for their promotion numbers. It remembers the highest, and leaves the servers with a lower
// one. It also leaves servers of another realm, which empty servers under the names of a lost site may have founded.
// Safety does not depend on any of this: it only shortens the time in which a client writes to the old site.

const (
	// siteHeader is the metadata in which a server of a realm with sites says where it stands.
	siteHeader = "perdure-site"
	// watchSites is how often the client asks one server of each site.
	watchSites = time.Second
	// surveyPatience is how long the first call waits for a site that may be gone.
	surveyPatience = 400 * time.Millisecond
)

// standing is what a server has said of itself. It is zero if the server knows no realm yet.
type standing struct {
	realm     string
	promotion uint64
	site      int  // -1 if the server is in none
	second    bool // another realm claims the server, so it may have founded a second one
}

// outranks reports whether a server of one realm has a better claim to the client than one of another. A switch raises
// no number, so a realm with sites must also win against an empty one with the same number.
func (s standing) outranks(o standing) bool {
	credit := func(s standing) int {
		switch {
		case s.realm == "" || s.second:
			return 0
		case s.site < 0:
			return 1
		}
		return 2
	}
	return cmp.Or(cmp.Compare(s.promotion, o.promotion), cmp.Compare(credit(s), credit(o))) > 0
}

// sites is what a router knows of sites.
type sites struct {
	ctx      context.Context // ends when the router closes
	stop     context.CancelFunc
	asking   sync.WaitGroup
	checked  atomic.Bool // a server has said whether the realm has sites
	watching atomic.Bool
	surveyed chan struct{} // closed after the first survey

	mu     sync.Mutex
	newest standing
	said   map[*connection]standing // of the servers that have answered their last question
	realms map[*connection]string   // of all that have ever answered
}

func (s *sites) init() {
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.surveyed, s.said, s.realms = make(chan struct{}), map[*connection]standing{}, map[*connection]string{}
}

// inBackground runs f, unless the router is closed.
func (r *Router) inBackground(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.conns != nil {
		r.sites.asking.Go(f)
	}
}

// orient finds out once whether the realm has sites, and which is current. Its question needs no credentials, so that a
// refusal is that of the caller's own request.
func (r *Router) orient(ctx context.Context) {
	if len(r.Servers) < 2 || r.sites.checked.Load() {
		return
	}
	cc, err := r.Conn(r.InOrder()[0])
	if err != nil {
		return
	}
	brief, cancel := context.WithTimeout(ctx, surveyPatience)
	defer cancel()
	var header metadata.MD
	_, err = healthpb.NewHealthClient(cc.First()).Check(brief, &healthpb.HealthCheckRequest{}, grpc.Header(&header))
	if len(header[siteHeader]) > 0 {
		r.watch(ctx)
	}
	r.sites.checked.Store(err == nil || errors.Is(clienterr.FromStatus("", err), clienterr.ErrInternal)) // a proxy may not pass the question on
}

// watch begins to follow the sites, unless the router does that already. It waits for the first survey.
func (r *Router) watch(ctx context.Context) {
	s := &r.sites
	if s.watching.CompareAndSwap(false, true) {
		r.inBackground(func() {
			r.Survey(s.ctx)
			close(s.surveyed)
			for turn := 0; Sleep(s.ctx, watchSites); turn++ {
				r.askSome(turn)
			}
		})
	}
	select {
	case <-s.surveyed:
	case <-s.ctx.Done():
	case <-ctx.Done():
	}
}

// connections returns those to all known servers.
func (r *Router) connections() (all []*connection) {
	for _, address := range r.Known() {
		if cc, err := r.Conn(address); err == nil {
			all = append(all, cc)
		}
	}
	return all
}

// Survey asks all servers. It returns when both sites have answered, or soon. Later answers still count.
func (r *Router) Survey(ctx context.Context) {
	all := r.connections()
	answers := make(chan standing, len(all)) // one each, so that none blocks
	for _, cc := range all {
		r.inBackground(func() {
			said, _ := r.probe(r.sites.ctx, cc)
			answers <- said
		})
	}
	ctx, cancel := context.WithTimeout(ctx, surveyPatience)
	defer cancel()
	var heard [2]bool
	for range all {
		select {
		case said := <-answers:
			if said.realm != "" && said.site >= 0 {
				heard[said.site%2] = true
			}
			if heard[0] && heard[1] {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// askSome asks one server of each site, and one of those that have not answered.
func (r *Router) askSome(turn int) {
	s, all := &r.sites, r.connections()
	slices.SortFunc(all, func(a, b *connection) int { return cmp.Compare(a.Address, b.Address) })
	groups := map[standing][]*connection{}
	s.mu.Lock()
	for _, cc := range all {
		groups[s.said[cc]] = append(groups[s.said[cc]], cc)
	}
	s.mu.Unlock()
	for _, group := range groups {
		r.inBackground(func() { _, _ = r.probe(s.ctx, group[turn%len(group)]) }) // probe records a failure
	}
}

// probe asks a server where it stands, and records the answer.
func (r *Router) probe(ctx context.Context, cc *connection) (said standing, err error) {
	brief, cancel := context.WithTimeout(ctx, OpenTimeout)
	defer cancel()
	var header metadata.MD
	_, err = perdurepb.NewRelayClient(cc).Reach(brief, &perdurepb.ReachRequest{}, grpc.Header(&header))
	if values := header[siteHeader]; err == nil && len(values) > 0 {
		_, err = fmt.Sscan(values[0], &said.realm, &said.promotion, &said.site)
		said.second = slices.Contains(strings.Fields(values[0]), "second")
	}
	if ctx.Err() == nil && r.sites.note(cc, said, err == nil) {
		r.Config.Log.Warn("a site was promoted; the client follows it", "promotion", said.promotion, "server", cc.Address)
		r.inBackground(func() { r.Survey(r.sites.ctx) })
	}
	return said, clienterr.FromStatus(cc.Address, err)
}

// note records whether a server has answered, and what. It reports whether that was news of a promotion.
func (s *sites) note(from *connection, said standing, answered bool) (news bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !answered {
		delete(s.said, from)
		return false
	}
	s.said[from], s.realms[from] = said, said.realm
	if s.supersedes(said) {
		news, s.newest = s.newest.realm != "" && said.promotion > s.newest.promotion, said
	}
	for cc, other := range s.said {
		cc.outdated.Store(other.realm != s.newest.realm || other.promotion < s.newest.promotion)
	}
	return news
}

// supersedes reports whether the client must follow the server that has said something. It also changes to
// another realm when that has taken all addresses of its own, as after a restore. mu is held.
func (s *sites) supersedes(said standing) bool {
	if said.realm == s.newest.realm || s.newest.realm == "" {
		return said.promotion >= s.newest.promotion
	}
	for _, realm := range s.realms {
		if realm == s.newest.realm {
			return said.outranks(s.newest)
		}
	}
	return true
}

// admit returns an error if the client has left a server, and that has not caught up meanwhile.
func (r *Router) admit(ctx context.Context, address string) error {
	if !r.sites.watching.Load() {
		return nil
	}
	cc, err := r.Conn(address)
	if err != nil || !cc.outdated.Load() {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, surveyPatience)
	defer cancel()
	if _, _ = r.probe(ctx, cc); cc.outdated.Load() { // without an answer, the server stays outdated
		return outdated(address)
	}
	return nil
}

// vet is admit for a server that has just resolved an endpoint.
func (r *Router) vet(ctx context.Context, cc *connection, route *perdurepb.ResolveResponse) error {
	s := &r.sites
	if route.RealmId == "" && !s.watching.Load() {
		return nil
	}
	r.watch(ctx)
	s.mu.Lock()
	said, known := s.said[cc]
	s.mu.Unlock()
	if !known || said.promotion != route.Promotion || said.realm != route.RealmId || cc.outdated.Load() {
		if _, err := r.probe(ctx, cc); err != nil {
			return err
		}
	}
	if cc.outdated.Load() {
		return outdated(cc.Address)
	}
	return nil
}

func outdated(address string) error {
	return &clienterr.Error{
		Reason: "NO_LEADER", Retryable: true,
		Message: fmt.Sprintf("server %s has missed the promotion of the other site, or belongs to another realm", address),
	}
}

// leaveOutdated ends a link whose server, or whose relay, the client has left.
func (l *Link) leaveOutdated() {
	if p := l.Path.Load(); p != nil && (p.target.outdated.Load() || p.outdated.Load()) {
		l.giveUp(outdated(l.Address))
	}
}

// currentFirst sorts addresses: servers that have answered, then silent ones, and last those that the client has left.
func (r *Router) currentFirst(list []string) []string {
	s := &r.sites
	if !s.watching.Load() {
		return list
	}
	rank := make(map[string]int, len(list))
	for _, address := range list {
		cc, err := r.Conn(address)
		s.mu.Lock()
		if _, answers := s.said[cc]; err != nil || cc.outdated.Load() {
			rank[address] = 2
		} else if !answers {
			rank[address] = 1
		}
		s.mu.Unlock()
	}
	slices.SortStableFunc(list, func(a, b string) int { return cmp.Compare(rank[a], rank[b]) })
	return list
}

// PreferAnswering makes the next call begin with a server that answers now. A call to a site that has just
// vanished would wait until gRPC gives the connection up.
func (r *Router) PreferAnswering(ctx context.Context) {
	if r.orient(ctx); !r.sites.watching.Load() {
		return
	}
	_, by, err := FirstAnswer(ctx, r.InOrder(), "", "", func(ctx context.Context, address string) (*standing, error) {
		cc, err := r.Conn(address)
		if err != nil {
			return nil, err
		}
		said, err := r.probe(ctx, cc)
		return &said, err
	})
	if err == nil {
		r.prefer(by)
	}
}
