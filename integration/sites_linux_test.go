//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// A pair of servers switches and switches back under load. Then the primary confirms messages behind a cut, and is
// killed. The publisher learns exactly which ones the promoted site lacks, and site lost has them after the return.
func TestSiteIsLostAndReturns(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	r := openSites(t, sitePlan{servers: 1, roundTrip: siteRoundTrip, standby: "async", durability: "async", rate: 100})
	app := r.run()
	for _, to := range []site{r.west, r.east} {
		r.switchTo(to)
		app.continues()
	}
	if tokens := app.tokens(); len(tokens) != 1 {
		t.Errorf("the lock had the tokens %v during two switches", tokens)
	}
	mend := r.cut()
	app.continues()
	r.east.each((*harness.Node).Kill)
	r.promote()
	mend() // the links now deliver what they have held
	app.continues()
	r.east.each((*harness.Node).Start)
	r.settle(r.west)
	r.switchTo(r.east)
	app.continues()
	app.stop()
	sum := r.account(true)
	if app.reportsLosses(); sum.exported == 0 {
		t.Errorf("the promotion has lost nothing: %v", sum)
	}
}

const (
	siteRoundTrip = 40 * time.Millisecond
	sitePatience  = 5 * time.Minute // a returning site copies the whole backlog
)

// sitePlan describes a realm with two sites.
type sitePlan struct {
	servers    int // in each site
	roundTrip  time.Duration
	standby    string // "": the realm has no sites, and the west has read replicas
	durability string
	rate       int  // of each application, in messages a second
	backlogMB  int  // in a store without a subscriber
	forgets    bool // the store orders keeps no message that is acknowledged
}

type site struct {
	name    string
	servers []*harness.Node
}

func (s site) each(f func(*harness.Node)) {
	for _, n := range s.servers {
		f(n)
	}
}

// here is the option of a client that reaches only this site.
func (s site) here() client.Option { return s.servers[0].Region.Here() }

func (s site) names() string {
	var list []string
	s.each(func(n *harness.Node) { list = append(list, n.Name) })
	return strings.Join(list, ", ")
}

// twoSites is a realm in two network namespaces. Its cluster main begins in the east.
type twoSites struct {
	*harness.Fleet
	sitePlan
	t          testing.TB
	wan        *harness.Links
	east, west site
	admin      *admin.Client // reaches both sites
	orders     orders
}

func openSites(t testing.TB, plan sitePlan) *twoSites {
	r := &twoSites{sitePlan: plan, t: t, orders: orders{numbers: map[message.ID]int{}}}
	r.Fleet, r.wan = harness.NewInSites(t, plan.servers, plan.roundTrip)
	r.east, r.west = site{"east", r.Nodes[:plan.servers]}, site{"west", r.Nodes[plan.servers:]}
	r.StartAll()
	r.Apply(r.definition())
	r.admin = admin.New(r.Client())
	r.fill()
	if r.AwaitIdentical("main"); plan.standby != "" {
		r.settle(r.east)
	}
	return r
}

func (r *twoSites) definition() string {
	var services []string
	for i, n := range r.Nodes {
		services = append(services, fmt.Sprintf("{name: m-%s, server: %[1]s, voter: %v}", n.Name, r.standby != "" || i < r.servers))
	}
	sites, standby, archive := "", "", ", {name: archive, type: standard}"
	if r.standby != "" {
		sites = fmt.Sprintf("sites: [{name: east, servers: [%s]}, {name: west, servers: [%s]}]", r.east.names(), r.west.names())
		standby = "sites: [east, west]\n    standby: " + r.standby
	}
	if r.forgets {
		archive = ""
	}
	return fmt.Sprintf(`realm: tests
%s
clusters:
  - name: main
    %s
    durability: %s
    services: [%s]
    stores:
      - {name: orders, durables: [{name: work, type: shared}%s]}
      - {name: backlog, durables: [{name: archive, type: standard}]}
      - {name: state}
endpoints:
  - {name: orders, store: orders}
  - {name: backlog, store: backlog}
  - {name: state, store: state, templates: [ftl.map.template]}
`, sites, standby, r.durability, strings.Join(services, ", "), archive)
}

func (r *twoSites) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// call returns the context of one call.
func (r *twoSites) call() context.Context {
	ctx, cancel := context.WithTimeout(r.t.Context(), sitePatience)
	r.t.Cleanup(cancel)
	return ctx
}

func (r *twoSites) backlog() int { return r.backlogMB * 1e6 / orderSize }

// fill publishes the backlog.
func (r *twoSites) fill() {
	ctx := r.call()
	p, err := r.Client(client.WithRetry(client.RetryForever)).Publisher(ctx, "backlog")
	r.check(err)
	for i := range r.backlog() {
		r.check(p.PublishAsync(ctx, &message.Message{Body: orderBody(i)}).Refused())
	}
	r.check(p.Close(ctx))
}

// settle waits until a site is the active one, and the other one stands by with all its servers.
func (r *twoSites) settle(active site) {
	r.t.Helper()
	harness.Await(r.t, sitePatience, "site "+active.name+" to have its standbys", func(ctx context.Context) error {
		s, err := r.admin.Sites(ctx)
		if err != nil {
			return err
		}
		if len(s.Clusters) == 0 || slices.ContainsFunc(s.Clusters, func(c client.ClusterSites) bool {
			return c.Active != active.name || c.Switching || c.Beginning || c.StandbysUp < r.servers || c.Protected != c.Sync || c.LagBytes > 1<<20
		}) {
			return fmt.Errorf("the sites are %+v", *s)
		}
		for _, n := range r.Nodes {
			if err := n.Readyz(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

// switchTo switches to a site, and returns how long the command took.
func (r *twoSites) switchTo(s site) time.Duration {
	r.t.Helper()
	began := time.Now()
	_, err := r.admin.SwitchSite(r.call(), s.name, "")
	r.check(err)
	took := time.Since(began)
	r.settle(s)
	return took
}

// promote promotes the west, and returns what its cluster continues with.
func (r *twoSites) promote() admin.PromotedCluster {
	r.t.Helper()
	p, err := r.at(r.west.servers[0]).PromoteSite(r.call(), "west", "tests", false)
	r.check(err)
	if !p.Promoted || p.Clusters[0].Lossless != (r.standby == "sync") {
		r.t.Fatalf("the promotion is %+v", *p)
	}
	return p.Clusters[0]
}

// at returns an operator who reaches only one server.
func (r *twoSites) at(n *harness.Node) *admin.Client {
	r.t.Helper()
	c, err := client.Connect(r.call(), n.Client, client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
		if address != n.Client {
			return nil, errors.New("no route to the server")
		}
		return n.Region.Dial(ctx, "tcp", address)
	}))
	r.check(err)
	r.t.Cleanup(func() { _ = c.Close(r.t.Context()) }) // it has nothing to flush
	return admin.New(c)
}

// cut cuts the WAN.
func (r *twoSites) cut() (mend func()) { return r.wan.Separate(r.east.servers, r.west.servers) }
