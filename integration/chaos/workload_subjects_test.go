package chaos

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// subjects publishes and subscribes by subject, at two stores. Each message reaches the store of its subject. Durables and
// browsers with operators have exactly the messages that they want, and so does a durable that a subscriber has made.
var subjects = workload{
	name: "subjects",
	stores: []store{
		{name: "subjects-eu", subjects: "['shop.eu.>']", mayLimit: true, keys: selectingDurables()},
		{name: "subjects-us", subjects: "['shop.us.>']", mayLimit: true, keys: selectingDurables(), second: true},
	},
	apart: true,
	start: func(r *run) checks {
		regions := map[string]*ledger{"eu": r.ledger("subjects-eu"), "us": r.ledger("subjects-us")}
		r.sources("subjects-publisher", 1, func(l *life) (err error) {
			web := newHTTPAPI(l)
			for err == nil && l.every(150*time.Millisecond) {
				region := pick(l.rng, []string{"eu", "us"})
				err = l.endure(publishOrder(l, web, region, regions[region]))
			}
			return err
		})
		r.sinks("subjects-visitor", 1, func(l *life) (err error) {
			for err == nil && l.every(100*time.Millisecond) {
				region := pick(l.rng, []string{"eu", "us"})
				err = except(visitSubjects(l, region, regions[region]), client.ErrNoSuchDurable, client.ErrEpochChanged)
			}
			return err
		})
		return checks{audit: func(a *audit) {
			for _, g := range regions {
				list := a.archive(g)
				for _, s := range selectors {
					s.judge(a, "durable "+s.name+" of store "+g.store, list, a.browse(g.store, client.OfDurable(s.name)))
					s.judge(a, "a browser of store "+g.store, list, a.browse(g.store, client.Matching(s.matcher)))
				}
			}
		}}
	},
}

// order has the first three words of a body: the end of the subject, and the fields n and paid in JSON. "-" is no field.
type order struct{ topic, n, paid string }

func orderOf(body string) (o order) {
	_, _ = fmt.Sscan(body, &o.topic, &o.n, &o.paid) // the ledger reports a body that no client has sent
	return o
}

func oneOf(word, list string) bool { return slices.Contains(strings.Fields(list), word) }

// selector is a matcher, with the orders that it must select. wants lists them, and shares no code with the product.
type selector struct {
	name, matcher string
	wants         func(order) bool
}

var selectors = []selector{
	{"like", `{"subject":{"like":["shop.*.de.>","shop.*.*.new"]}}`, func(o order) bool { return oneOf(o.topic, "de.new de.paid de.new.late uk.new") }},
	{"range", `{"n":{"min":3,"max":6.5}}`, func(o order) bool { return oneOf(o.n, "3 3.0 6.5") }},
	{"list", `{"n":[2,7]}`, func(o order) bool { return oneOf(o.n, "2 7 7.0") }},
	{"is", `{"paid":{"is":true}}`, func(o order) bool { return o.paid == "true" }},
	{"not", `{"n":{"not":7},"subject":{"like":"shop.*.*.*"}}`, func(o order) bool {
		return !oneOf(o.n, "7 7.0") && oneOf(o.topic, "de.new de.paid uk.new uk.paid")
	}},
}

func selectingDurables() string {
	list := archive
	for _, s := range selectors {
		list += fmt.Sprintf(", {name: %s, type: standard, matcher: '%s'}", s.name, s.matcher)
	}
	return "durables: [" + list + "]"
}

// judge compares a selection with all messages of its store.
func (s selector) judge(a *audit, whose string, all, selected []stored) {
	want := bodies(all, func(body string) bool { return s.wants(orderOf(body)) })
	if text := difference(bodies(selected, func(string) bool { return true }), want); text != "" {
		a.violate(matcherHolds, "with %s, %s has %s", s.matcher, whose, text)
	}
}

// publishOrder publishes by subject: alone, in a transaction, or over HTTP.
func publishOrder(l *life, web *httpAPI, region string, g *ledger) (err error) {
	word := func(list string) string { return pick(l.rng, strings.Fields(list)) }
	o := order{word("de de.new de.paid de.new.late uk.new uk.paid uk.new.late"), word("- 2 3 3.0 6.5 7 7.0"), word("- true false")}
	subject, m, fields := "shop."+region+"."+o.topic, g.begin(l, o.topic+" "+o.n+" "+o.paid), object{}
	if n, err := strconv.ParseInt(o.n, 10, 64); err == nil {
		m.SetInt("n", n)
	} else if n, err := strconv.ParseFloat(o.n, 64); err == nil {
		m.SetFloat("n", n)
	}
	if o.n != "-" {
		fields["n"] = json.Number(o.n)
	}
	if o.paid != "-" {
		fields["paid"] = o.paid == "true"
		m.SetBool("paid", o.paid == "true")
	}
	var receipt client.Receipt
	switch l.rng.IntN(4) {
	case 0:
		question := object{"messages": []object{{"body": string(m.Body), "fields": fields}}}
		err = web.call(l.ctx, http.MethodPost, "subjects/"+subject+"/messages", question, new(object))
	case 1:
		var receipts []client.Receipt
		if receipts, err = l.c.Tx().PublishTo(subject, m).Commit(l.ctx); err == nil {
			receipt = receipts[0]
		}
	default:
		receipt, err = l.c.PublishTo(l.ctx, subject, m)
	}
	if err == nil {
		l.step()
	}
	return g.end(m, receipt.ID, err)
}

// visitSubjects makes a durable for a pattern, and receives some messages. It acknowledges none, so the durable
// must have all that it wants from its first message to its last one.
func visitSubjects(l *life, region string, g *ledger) error {
	l.writes++
	s, err := l.c.SubscribeTo(l.ctx, "shop."+region+".*.*", client.Durable(fmt.Sprintf("%s.%d", l.name, l.writes)))
	if err != nil {
		return err
	}
	wants := func(body string) bool { return oneOf(orderOf(body).topic, "de.new de.paid uk.new uk.paid") }
	for range 6 {
		d, err := s.Receive(l.ctx)
		if err != nil {
			return err
		}
		l.step()
		if g.saw(d.ID(), d.Body()); !wants(string(d.Body())) {
			l.violate(matcherHolds, "%s gets %q", l.name, d.Body())
		}
	}
	list, err := browse(l.ctx, l.c, g.store, client.OfDurable(s.Durable()))
	has := map[message.ID]bool{}
	for _, m := range list {
		has[m.id] = true
	}
	if text := lacking(g.confirmed(time.Now()), func(w write) bool {
		return len(list) == 0 || has[w.id] || w.id < list[0].id || w.id > list[len(list)-1].id || !wants(w.body)
	}); text != "" {
		l.violate(noLoss, "the durable of %s lacks %s", l.name, text)
	}
	return cmp.Or(err, s.Unsubscribe(l.ctx))
}
