package chaos

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

const (
	namedUser    = "named"
	namedGrant   = "{vhost: /, configure: '^named-own$', write: '^named-own$', read: '^named-own$'}"
	namedOwn     = "named-own"
	namedForeign = "named-foreign"
)

// named has a program whose patterns cover one queue and one exchange. Its confirmed messages stay, and no server ever lets it use another queue.
// A tool asserts its permission through the management API. Only a run with TLS has users, and so this workload.
var named = workload{
	name:   namedUser,
	stores: overAMQP.stores,
	start: func(r *run) checks {
		b := namedBook{r.ledger("amqp (patterns)")}
		declare := func(v *visit) error { return failure(v.QueueDeclare(namedForeign, true, false, false, false, nil)) }
		if err := r.await(func(ctx context.Context) error { return r.undisturbed(ctx, r.fleet.Nodes[0], declare) }); err != nil {
			r.violate(clientsContinue, "the queue %s is not declared: %v", namedForeign, err)
		}
		r.sources("named-program", 1, atDoorsAs(namedUser, b.work))
		r.sources("named-tool", 1, assertPermission)
		return checks{audit: b.audit}
	},
}

type namedBook struct{ messages *ledger }

func (b namedBook) work(l *life, v *visit) error {
	err := errors.Join(v.Confirm(false), failure(v.QueueDeclare(namedOwn, true, false, false, false, nil)),
		v.ExchangeDeclare(namedOwn, "fanout", true, false, false, false, nil), v.QueueBind(namedOwn, "", namedOwn, false, nil))
	for n := 0; err == nil && n < 5 && l.every(400*time.Millisecond); n++ {
		err = v.confirm(func(p post) {
			_ = b.messages.end(&message.Message{Body: []byte(p.body)}, 0, nil) // returns nil
			l.step()
		}, post{namedOwn, "", string(b.messages.begin(l, "named").Body)})
	}
	if err != nil {
		return err
	}
	_, _, err = v.Get(namedForeign, false)
	if err == nil {
		l.violate(adminAnswers, "the door of %s lets user %s read %s", v.server.Name, namedUser, namedForeign)
	}
	if e, ok := errors.AsType[*amqp.Error](err); ok && e.Code == amqp.AccessRefused {
		l.count("amqp methods refused by a pattern")
		return nil
	}
	return err
}

// assertPermission sets the permission that the user has already. That must never create it anew.
func assertPermission(l *life) error {
	const same = `{"configure":"^named-own$","write":"^named-own$","read":"^named-own$"}`
	web := newHTTPAPI(l)
	for l.every(2 * time.Second) {
		n := pick(l.rng, l.fleet.Nodes)
		status, text := web.askManagement(http.MethodPut, n.AMQPAPI+"/api/permissions/%2F/"+namedUser, same)
		switch {
		case status == http.StatusNoContent:
			l.count("permissions asserted through the management API")
			l.step()
		case !slices.Contains(managementMayRefuse, status) && status != http.StatusGatewayTimeout && !strings.Contains(text, "try again"):
			l.violate(adminAnswers, "the management API of %s answers an unchanged permission with the status %d: %.300s", n.Name, status, text)
		}
	}
	return nil
}

func (b namedBook) audit(a *audit) {
	found := map[string]bool{}
	for d, err := range a.c.Admin().Durables(a.ctx, virtualStore, namedOwn) {
		if err != nil {
			a.err = cmp.Or(a.err, err)
			return
		}
		for _, m := range a.browse(virtualStore, client.OfDurable(d.Name)) {
			b.messages.saw(0, []byte(m.body))
			found[m.body] = true
		}
	}
	if text := lacking(b.messages.confirmed(a.before), func(w write) bool { return found[w.body] }); text != "" && a.err == nil {
		a.violate(noLoss, "the queue of the user with patterns lacks %s", text)
	}
}
