package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/message"
)

// consumedStore keeps no message that its subscriber has acknowledged. Only the fault lost-site-tail uses it.
var consumedStore = store{name: "consumed", keys: "durables: [{name: work, type: shared}]"}

// lostSiteTail promotes an async standby site that lacks the newest messages. The old site is killed, or continues
// for its own clients. After its return, each confirmed message is in the new site, or in site lost, or was consumed.
// The tokens of the new site are above all of the old one, and the checks of lostTail hold. The second cluster is
// active in the promoted site from the start, so it loses nothing.
var lostSiteTail = fault{name: "lost-site-tail", kind: last, onlySites: true, do: func(u *turn) error {
	if u.sites != "async" && !u.rehearsal {
		return errNotNow
	}
	lost, kept := u.bothSites()
	if err := errors.Join(u.gather(), u.setStandby("async"), u.activate(lost, kept)); err != nil {
		return err
	}
	auditLink, stopLink, err := u.publishAtBothEnds()
	if err != nil {
		return err
	}
	defer stopLink()
	work, err := u.consumeIn(lost)
	if err != nil {
		return err
	}
	defer work.stop()
	p, reports, err := u.reportingWitness()
	if err != nil {
		return err
	}
	continues, stop := u.keepPublishing(u.witness, p, 20*time.Millisecond)
	defer stop()
	if !continues() || !work.continues() {
		return nil
	}
	safe := time.Now()
	if err := u.awaitStandbys(); err != nil {
		return err
	}
	cut := time.Now()
	if err := u.splitBrain(lost, kept, work, continues); err != nil || !u.heals() || !continues() || !work.continues() {
		return err
	}
	stop()
	work.stop()
	auditLink()
	missing, err := u.auditTail(safe, cut)
	if err != nil {
		return err
	}
	reports.with(func(list *[]client.Event) { u.auditReports(*list, missing) })
	if err := errors.Join(u.account(u.witness, nil), u.account(work.ledger, work.acked)); err != nil {
		u.violate(accountedFor, "%v", err)
	}
	return u.activate(lost, lost)
}}

// awaitStandbys waits until all services of main have applied what its leader has applied now.
func (u *turn) awaitStandbys() error {
	var entry uint64
	return u.await(func(ctx context.Context) error {
		s, err := u.status(ctx)
		if err != nil {
			return err
		}
		services := s.Clusters[slices.IndexFunc(s.Clusters, func(c client.ClusterStatus) bool { return c.Name == "main" })].Services
		if i := slices.IndexFunc(services, func(svc client.ServiceStatus) bool { return svc.State == "leader" }); i >= 0 && entry == 0 {
			entry = services[i].Applied
		}
		if entry == 0 || slices.ContainsFunc(services, func(svc client.ServiceStatus) bool { return svc.Applied < entry }) {
			return fmt.Errorf("the services of main are %+v, and shall have entry %d", services, entry)
		}
		return nil
	})
}

// splitBrain cuts the sites apart while the active one confirms messages, and promotes the other. In the end all servers
// run, and reach each other.
func (u *turn) splitBrain(lost, kept site, work *consumer, continues func() bool) error {
	defer u.lose(lost, kept, isolated)()
	if !continues() || !work.continues() {
		return errors.New("the old site does not continue")
	}
	old, err := u.token(work.c)
	if err != nil {
		return err
	}
	dies := u.mode != "memory" && u.rng.IntN(2) == 0 // in memory, it would return without its data
	if dies {
		defer u.lose(lost, kept, killed)()
	}
	if err := u.promote(kept, lost); err != nil {
		return err
	}
	c, err := u.connectIn(kept)
	if err != nil {
		return err
	}
	p, err := c.Publisher(u.call(), work.ledger.store)
	if err != nil {
		return err
	}
	first, err := u.token(c)
	if err = errors.Join(err, u.testify(u.call(), work.ledger, p, 100)); err == nil && !dies && work.continues() {
		old, err = u.token(work.c)
	}
	if err == nil && first <= old {
		u.violate(tokensRise, "the new site gives the token %d, and the old one %d", first, old)
	}
	continues()
	return err
}

// token takes a lock of main, and returns it again.
func (u *turn) token(c *client.Client) (uint64, error) {
	lock, err := c.Lock(u.call(), "witness", "site")
	if err != nil {
		return 0, err
	}
	_ = lock.Return(u.call()) // it ends with its lease
	return lock.Token(), nil
}

// consumer is a program in one site. It publishes to consumedStore, and acknowledges three of four messages.
type consumer struct {
	c         *client.Client
	ledger    *ledger
	acked     map[message.ID]bool // read it only after stop
	continues func() bool
	stop      func()
}

func (u *turn) consumeIn(s site) (*consumer, error) {
	c, err := u.connectIn(s)
	if err != nil {
		return nil, err
	}
	p, err1 := c.Publisher(u.call(), consumedStore.name)
	sub, err2 := c.Subscribe(u.call(), consumedStore.name, client.Durable("work"), client.WithRetry(client.RetryForever))
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	w := &consumer{c: c, ledger: u.ledger(consumedStore.name), acked: map[message.ID]bool{}}
	ctx, cancel := context.WithCancel(u.ctx)
	var receiving sync.WaitGroup
	receiving.Go(func() {
		for {
			m, err := sub.Receive(ctx)
			if err != nil {
				if ctx.Err() == nil {
					u.violate(clientsContinue, "the subscriber of store %s ends: %v", consumedStore.name, err)
				}
				return
			}
			if w.ledger.sawInOldSite(m.ID(), m.Body()); m.ID()%4 > 0 && m.Ack() == nil {
				w.acked[m.ID()] = true
			}
		}
	})
	continues, stop := u.keepPublishing(w.ledger, p, beat)
	w.continues, w.stop = continues, func() { stop(); cancel(); receiving.Wait() }
	return w, nil
}

// account returns an error unless each confirmed message of a ledger is in its store, or in site lost, or was consumed.
func (u *turn) account(g *ledger, consumed map[message.ID]bool) error {
	var present, exported []stored
	if err := u.await(func(ctx context.Context) (err error) {
		if present, err = browse(ctx, u.cast.auditor, g.store); err != nil {
			return err
		}
		exported = nil
		report, err := u.admin.LostMessages(ctx, admin.LostQuery{Cluster: "main", Store: g.store}, func(l *client.LostMessage) error {
			exported = append(exported, stored{id: l.ID, body: string(l.Message.Body)})
			return nil
		})
		if err == nil && len(report.Warnings) > 0 {
			err = fmt.Errorf("site lost warns: %q", report.Warnings)
		}
		return err
	}); err != nil {
		return err
	}
	has := map[message.ID]bool{}
	for _, m := range present {
		g.saw(m.id, []byte(m.body))
		has[m.id] = true
	}
	for _, m := range exported {
		if g.sawInOldSite(m.id, []byte(m.body)); has[m.id] {
			return fmt.Errorf("site lost exports %v of store %s twice, or although the new site has it", m.id, g.store)
		}
		has[m.id] = true
		u.count("messages in site lost")
	}
	if text := lacking(g.confirmed(time.Now()), func(w write) bool { return has[w.id] || consumed[w.id] || w.id == 0 }); text != "" {
		return fmt.Errorf("of store %s, the new site, site lost and the consumed messages lack %s", g.store, text)
	}
	return nil
}
