//go:build unix

package virtual

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/amqpapi"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// mark is in the body, the key, a header and a field of each message of TestNoAnswerHasContent.
const mark = "topsecretcontent"

const marksRealm = `realm: test
clusters:
  - name: main
    durability: async
    services: [{name: main-1, server: SERVER}]
    stores:
      - name: secret
        endpoint: {templates: [ftl.shared.template]}
        retention: {time: 1h}
        durables:
          - {name: stuck, type: shared, key_order: true}
          - {name: work, type: shared, matcher: '{"first":1}', dead_letter: failed}
          - {name: plain, type: shared, matcher: '{"first":1}'}
          - {name: latest, type: last-value, key: field}
          - {name: seats, type: map}
      - {name: failed, endpoint: true}
      - {name: full, byte_limit: 1MiB, message_limit: 1, durables: [{name: all, type: standard}]}
      - {name: other, endpoint: {templates: [ftl.shared.template]}}
  - {name: side, durability: async, services: [{name: side-1, server: SERVER}]}
links: [{name: blocked, from: secret, to: full}]
amqp: {vhosts: [{name: v, cluster: main}, {name: replies, cluster: main}]}
`

// outsiders has the grants of each kind of user who may read no marked message.
var outsiders = map[string]string{
	"nobody":    "allow: []",
	"monitor":   "allow: [{may: [read-realm]}]",
	"writer":    "allow: [{may: [write-realm]}]",
	"publisher": "allow: [{may: [read-realm]}, {may: [publish, create-durables], endpoints: [secret, failed, amqp.v]}]",
	"neighbour": "allow: [{may: [publish, subscribe, browse, create-durables], endpoints: [other]}, {may: [coordinate], clusters: ['*']}]",
	"operator":  "allow: [{may: [administer], clusters: [side]}]",
	"narrow":    "tags: monitoring, allow: [{may: [read-realm]}, {vhost: v, configure: ^own, write: ^own, read: ^own}]",
	"shop":      "allow: [{may: [publish, subscribe, browse, create-durables], vhosts: [replies]}]", // only an exclusive queue has marks there
}

// TestNoAnswerHasContent puts each RPC and each route to users who may not read the marked messages. These wait behind a stuck key, in a map,
// for a link, as dead letters, and in queues. No answer, metric, event or log has a mark. A user who may read them finds it in the same way.
func TestNoAnswerHasContent(t *testing.T) {
	testtier.Long(t)
	f := harness.New(t, 1)
	n := f.Nodes[0]
	n.ServesHTTP, n.ServesAMQP, n.ServesAMQPAPI = true, true, true
	f.StartAll()
	definition := strings.ReplaceAll(marksRealm, "SERVER", n.Name)
	f.Apply(definition)
	calls := rpcs()
	maps.Copy(calls, allRoutes(t, "http://"+n.Ops, "/api/v1"))
	maps.Copy(calls, allRoutes(t, n.URL(), "/v1"))
	addQueries(t, calls, "http://"+n.Ops+"/api/v1")
	for _, pattern := range amqpapi.Patterns() {
		verb, path, _ := strings.Cut(pattern, " ")
		calls[pattern] = call{verb: verb, url: "http://" + n.AMQPAPI + "/api" + path}
	}
	calls["metrics"] = call{verb: "GET", url: "http://" + n.Ops + "/metrics"}

	h := &host{server: server{f, n, f.Client(), f.Conn(n)}, t: t, ctx: t.Context()}
	definition += "security:\n  users:\n    - {name: root, allow: [{may: [write-realm]}, {may: [administer], clusters: ['*']}, " +
		"{may: [publish, subscribe, browse, create-durables], endpoints: ['*']}]}\n"
	h.must(errorOf(admin.New(h.client).AddUser(h.ctx, "root", narrowPassword)))
	for name, grants := range outsiders {
		h.must(errorOf(admin.New(h.client).AddUser(h.ctx, name, narrowPassword)))
		definition += fmt.Sprintf("    - {name: %s, %s}\n", name, grants)
	}
	f.Apply(definition)
	h.client = f.Client(client.WithCredentials(client.Password("root", narrowPassword)))
	h.storeMarks()
	exclusive := h.queueMarks()
	objects := []object{
		{"secret", ""}, {"secret", "stuck"}, {"secret", "latest"}, {"secret", "seats"}, {"failed", ""}, {"perdure.dead-letters.main", ""}, {"full", "all"},
		{"amqp.v", "orders"}, {"amqp.replies", ""}, {"amqp.replies", "tap"}, {"amqp.replies", exclusive.Name}, {"amqp.replies", h.durableOf(exclusive.Name)},
		{"amqp.replies", deadletter.DelayedName},
	}

	readers := []string{"Browse", "ListDurables", "DeadLetters", "admin /api/v1/stores/{store}/durables", "admin /api/v1/amqp/messages"}
	maps.DeleteFunc(calls, func(name string, _ call) bool { return name == "DELETE /vhosts/{vhost}" }) // the writer may do that
	control := maps.Clone(calls)
	maps.DeleteFunc(control, func(name string, _ call) bool { return !slices.Contains(readers, name) })
	shown := strings.Join(h.findMarks("root", control, objects), "\n")
	for _, name := range readers {
		if !strings.Contains(shown, name+" on") {
			t.Errorf("the administrator finds no mark with %s, so the test would miss one", name)
		}
	}
	h.tapReplies(exclusive.Name)
	for _, deleting := range []bool{false, true} { // a deleted durable would show nothing
		some := maps.Clone(calls)
		maps.DeleteFunc(some, func(name string, _ call) bool { return deletes.MatchString(name) != deleting })
		for _, user := range append(slices.Sorted(maps.Keys(outsiders)), "") {
			for _, where := range h.findMarks(user, some, objects) {
				t.Errorf("user %q gets a mark: %s", user, where)
			}
		}
	}
	for _, file := range []string{n.Log, filepath.Join(n.Data, "audit.log")} {
		text, err := os.ReadFile(file)
		h.must(err)
		if hasMark(strings.ReplaceAll(string(text), "exchange=amq.direct routing_key="+mark, "")) { // the log says which key has no binding
			t.Errorf("%s has a mark", file)
		}
	}
}

// storeMarks makes a key stuck, and rejects a message in two durables.
func (h *host) storeMarks() {
	marked := func(first int64) *message.Message {
		return (&message.Message{Key: mark, Body: []byte(mark)}).SetHeader("header", mark).SetString("field", mark).SetSubject(mark).SetInt("first", first)
	}
	p, err := h.client.Publisher(h.ctx, "secret")
	h.must(err)
	h.must(errorOf(p.Publish(h.ctx, marked(1))))
	for range 10 {
		h.must(errorOf(p.PublishBatch(h.ctx, slices.Repeat([]*message.Message{marked(0)}, 1000))))
	}
	seats, err := h.client.Map(h.ctx, "secret", "seats")
	h.must(err)
	h.must(seats.PutMessages(h.ctx, marked(0)))
	for _, durable := range []string{"work", "plain", "stuck"} {
		taken, err := h.client.Take(h.ctx, "secret", durable, client.TakeOptions{Max: 1, Wait: *patience, Lease: 10 * time.Minute})
		h.must(err)
		if durable != "stuck" {
			h.must(errorOf(h.client.Settle(h.ctx, "secret", durable, client.Reject(taken[0].Receipt(), "cannot read "+mark))))
		}
	}
	h.await("a stuck key", func() error {
		d, err := h.client.Admin().Durable(h.ctx, "secret", "stuck")
		if err == nil && d.StuckKeys.Key != mark {
			err = fmt.Errorf("the durable has %+v", d.StuckKeys)
		}
		return err
	})
}

func (h *host) channelOf(user, virtualHost string) *amqp.Channel {
	var conn *amqp.Connection
	h.await("a connection", func() (err error) {
		conn, err = amqp.Dial(fmt.Sprintf("amqp://%s:%s@%s/%s", user, narrowPassword, h.node.AMQP, virtualHost))
		return err
	})
	h.t.Cleanup(func() { _ = conn.Close() }) // the server may have closed it
	ch, err := conn.Channel()
	h.must(err)
	h.must(ch.Confirm(false))
	return ch
}

// queueMarks fills the queue orders of v, of which one message is held and one a dead letter, and an exclusive queue of replies.
func (h *host) queueMarks() amqp.Queue {
	publish := func(ch *amqp.Channel, exchange, key string) {
		confirmation, err := ch.PublishWithDeferredConfirm(exchange, key, false, false,
			amqp.Publishing{Body: []byte(mark), Headers: amqp.Table{"header": mark, "x-delay": 86_400_000}, MessageId: mark})
		h.must(err)
		confirmation.Wait()
	}
	ch := h.channelOf("root", "v")
	h.must(errorOf(ch.QueueDeclare("parked", true, false, false, false, nil)))
	h.must(errorOf(ch.QueueDeclare("orders", true, false, false, false, amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "parked"})))
	h.must(ch.QueueBind("orders", "", "amq.fanout", false, nil))
	for i := range 3 {
		publish(ch, "amq.fanout", mark)
		if d, _, err := ch.Get("orders", false); i == 0 {
			h.must(err)
			h.must(d.Reject(false))
		}
	}
	publish(ch, "amq.fanout", mark)
	publish(ch, "amq.direct", mark) // no queue wants it

	ch = h.channelOf("root", "replies")
	exclusive, err := ch.QueueDeclare("", false, false, true, false, nil)
	h.must(err)
	h.must(errorOf(ask(h.ctx, "PUT", "http://root:"+narrowPassword+"@"+h.node.HTTP+"/v1/endpoints/amqp.replies/durables/tap", `{"kind": "shared"}`)))
	publish(ch, "", exclusive.Name)
	h.must(ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}))
	h.must(ch.QueueBind(exclusive.Name, "", "later", false, nil))
	publish(ch, "later", "")
	return exclusive
}

func (h *host) durableOf(queue string) string {
	d, err := h.client.Admin().Durable(h.ctx, "amqp.replies", queue)
	h.must(err)
	return d.Name
}

// tapReplies tries the ways to an exclusive queue that no single call has. The same user reads an ordinary queue.
func (h *host) tapReplies(exclusive string) {
	for _, name := range []string{exclusive, "perdure:amqp.replies/" + exclusive, "perdure:amqp.replies/" + h.durableOf(exclusive), "perdure:amqp.replies/tap"} {
		if _, _, err := h.channelOf("shop", "replies").Get(name, false); err == nil {
			h.t.Errorf("shop reads %s over AMQP", name)
		}
	}
	h.must(errorOf(h.channelOf("shop", "replies").QueueDeclare("ordinary", true, false, false, false, nil)))
	shop := h.fleet.Client(client.WithCredentials(client.Password("shop", narrowPassword)))
	h.must(errorOf(shop.Subscribe(h.ctx, "amqp.replies", client.Durable("ordinary"))))
	for _, name := range []string{exclusive, "tap"} {
		_, err := ask(h.ctx, "PATCH", "http://shop:"+narrowPassword+"@"+h.node.HTTP+"/v1/endpoints/amqp.replies/durables/"+name,
			`{"rules": {"spare_held": true, "message_ttl": "1s"}, "allow_delete": true}`)
		if !strings.HasPrefix(fmt.Sprint(err), "403") {
			h.t.Errorf("a change of %s by shop gets %v", name, err)
		}
	}
	for _, name := range []string{"own", "ordinary"} {
		if _, err := shop.Subscribe(h.ctx, "amqp.replies", client.Durable(name), client.Match("{}")); err == nil {
			h.t.Errorf("shop creates the durable %s, which gets all messages", name)
		}
	}
}

// addQueries gives the routes of the admin API their parameters that name something.
func addQueries(t *testing.T, calls map[string]call, api string) {
	var document struct {
		Paths map[string]map[string]struct{ Parameters []struct{ Name, In string } }
	}
	text, err := ask(t.Context(), "GET", api+"/openapi.json", "")
	if err != nil || json.Unmarshal(text, &document) != nil {
		t.Fatalf("the routes of %s: %v", api, err)
	}
	for path, operations := range document.Paths {
		c, query := calls["admin "+path], "?"
		for _, p := range operations["get"].Parameters {
			if p.In == "query" && slices.Contains([]string{"vhost", "queue", "store"}, p.Name) {
				query += fmt.Sprintf("%s={%[1]s}&", p.Name)
			}
		}
		if query != "?" {
			c.url += strings.TrimSuffix(query, "&")
			calls["admin "+path] = c
		}
	}
}

// findMarks makes the calls as a user, and returns those whose answers have a mark. The empty user does not log in.
func (h *host) findMarks(user string, calls map[string]call, objects []object) (found []string) {
	var mu sync.Mutex
	var running sync.WaitGroup
	room := make(chan struct{}, 8)
	for name, c := range calls {
		for i, o := range objects {
			if i > 0 && !c.namesObjects() && !strings.Contains(c.url, "{vhost}") {
				break
			}
			room <- struct{}{}
			running.Go(func() {
				defer func() { <-room }()
				if text := h.answerTo(user, name, c, o); hasMark(text) {
					mu.Lock()
					defer mu.Unlock()
					found = append(found, fmt.Sprintf("%s on %v: %.300q", name, o, text[max(0, strings.Index(text, mark)-150):]))
				}
			})
		}
	}
	running.Wait()
	return found
}

var (
	deletes   = regexp.MustCompile(`(?i)delete|unsubscribe`)
	variable  = regexp.MustCompile(`\$[A-Z]+`)
	pathNames = regexp.MustCompile(`\{\w+\}`)
)

// answerTo returns all that a call answers within a few seconds, with its error.
func (h *host) answerTo(user, name string, c call, o object) string {
	ctx, cancel := context.WithTimeout(h.ctx, 3*time.Second)
	defer cancel()
	request := strings.NewReplacer("$STORE", o.store, "$DURABLE", o.durable, "$MESSAGE", "{}").Replace(decisions[name].request)
	request, login := variable.ReplaceAllString(request, "1"), user+":"+narrowPassword
	if c.method == nil {
		if user != "" {
			c.url = strings.Replace(c.url, "://", "://"+login+"@", 1)
		}
		if strings.HasSuffix(c.url, "/get") {
			request = `{"count": 1, "ackmode": "ack_requeue_true"}`
		}
		durable := url.PathEscape(o.durable)
		address := strings.NewReplacer("{store}", o.store, "{endpoint}", o.store, "{durable}", durable, "{queue}", durable,
			"{vhost}", strings.TrimPrefix(o.store, "amqp."), "{cluster}", "main", "{server}", "none", "{link}", "blocked").Replace(c.url)
		text, err := ask(ctx, c.verb, pathNames.ReplaceAllString(address, "1"), request)
		return fmt.Sprint(string(text), err)
	}
	if user != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(login)))
	}
	first, more := h.newMessage(c.method.Input()), h.newMessage(c.method.Input())
	_ = prototext.Unmarshal([]byte(strings.ReplaceAll(request, "idle: true", "")), more) // the plain request serves otherwise
	o.nameIn(first.ProtoReflect())
	proto.Merge(first, more)
	shape := &grpc.StreamDesc{ClientStreams: c.method.IsStreamingClient(), ServerStreams: c.method.IsStreamingServer()}
	stream, err := h.conn.NewStream(ctx, shape, "/"+string(c.method.Parent().FullName())+"/"+string(c.method.Name()))
	if err == nil {
		_ = stream.SendMsg(first) // the answer has the error
	}
	var text []byte
	for err == nil && len(text) < 1<<16 {
		answer := h.newMessage(c.method.Output())
		err = stream.RecvMsg(answer)
		text, _ = proto.MarshalOptions{}.MarshalAppend(text, answer) // it was received
	}
	return fmt.Sprint(string(text), status.Convert(err).Proto())
}

// hasMark also finds the mark in hexadecimal, and at each offset of base64.
func hasMark(text string) bool {
	forms := []string{mark, hex.EncodeToString([]byte(mark))}
	for skip := range 3 {
		forms = append(forms, base64.StdEncoding.EncodeToString([]byte(mark[skip:skip+12])))
	}
	return slices.ContainsFunc(forms, func(form string) bool { return strings.Contains(text, form) })
}
