//go:build unix

package virtual

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// variables are the words that a request of a decision may have.
var variables = map[string]func(*host, object) string{
	"$STORE":   func(_ *host, o object) string { return o.store },
	"$DURABLE": func(_ *host, o object) string { return o.durable },
	"$KEY":     func(h *host, _ object) string { return strconv.Itoa(h.published) },
	"$MESSAGE": func(h *host, _ object) string { return `{"key": "` + h.entryKey() + `", "body": "x"}` },
	"$NUMBER":  func(h *host, o object) string { return fmt.Sprint(h.durableID(o)) },
	"$MATCHED": func(h *host, _ object) string { return strconv.Itoa(h.published) },
	"$RULES": func(h *host, _ object) string {
		return `"spare_held":true,"dead_letter_expired":true,"dead_letter":"` + h.letters + `"`
	},
	"$IDS": func(h *host, o object) string {
		var texts []string
		for _, id := range h.allIDs(o) {
			texts = append(texts, strconv.Quote(id.String()))
		}
		return strings.Join(texts, ",")
	},
}

// put makes a call on an object.
func (h *host) put(c call, d decision, o object) error {
	if d.call != nil {
		return d.call(h, o)
	}
	for word, value := range variables {
		if strings.Contains(d.request, word) {
			d.request = strings.ReplaceAll(d.request, word, value(h, o))
		}
	}
	if c.method != nil {
		return h.rpc(c.method, d.request, o)
	}
	_, err := h.route(c.verb, c.url, d.request, o)
	return err
}

func (h *host) newMessage(d protoreflect.MessageDescriptor) proto.Message {
	kind, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	h.must(err)
	return kind.New().Interface()
}

// rpc sends one request, and returns the error of the first answer.
func (h *host) rpc(m protoreflect.MethodDescriptor, fields string, o object) error {
	request, more := h.newMessage(m.Input()), h.newMessage(m.Input())
	h.must(prototext.Unmarshal([]byte(fields), more))
	o.nameIn(request.ProtoReflect())
	proto.Merge(request, more)
	ctx, cancel := context.WithTimeout(h.ctx, *patience)
	defer cancel()
	shape := &grpc.StreamDesc{ClientStreams: m.IsStreamingClient(), ServerStreams: m.IsStreamingServer()}
	stream, err := h.conn.NewStream(ctx, shape, "/"+string(m.Parent().FullName())+"/"+string(m.Name()))
	h.must(err)
	_ = stream.SendMsg(request) // the answer has the error
	if err := stream.RecvMsg(h.newMessage(m.Output())); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

func (o object) nameIn(m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	if open := fields.ByName("open"); open != nil {
		o.nameIn(m.Mutable(open).Message())
	}
	for name, value := range map[protoreflect.Name]string{"cluster": "main", "store": o.store, "endpoint": o.store, "durable": o.durable} {
		if f := fields.ByName(name); f != nil {
			m.Set(f, protoreflect.ValueOfString(value))
		}
	}
}

func (h *host) route(verb, pattern, body string, o object) ([]byte, error) {
	if o.durable == "" && strings.Contains(pattern, "{durable}") {
		return nil, errors.New("the route needs a durable")
	}
	names := strings.NewReplacer("{store}", o.store, "{endpoint}", o.store, "{durable}", url.PathEscape(o.durable), "{key}", url.PathEscape(h.entryKey()))
	return ask(h.ctx, verb, names.Replace(pattern), body)
}

// ask also takes an error within a successful answer as a failure.
func ask(ctx context.Context, verb, address, body string) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, verb, address, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Close = true
	r.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode >= 300 || verb != "GET" && bytes.Contains(text, []byte(`"error"`)) {
		err = fmt.Errorf("%s: %s", answer.Status, bytes.TrimSpace(text))
	}
	return text, errors.Join(err, answer.Body.Close())
}

// entryKey returns the key of billing in the topology.
func (h *host) entryKey() string {
	return topology.QueuePrefix + queuename.IDOf(h.billing)
}

// durableID returns 0 if the server does not tell it.
func (h *host) durableID(o object) uint64 {
	opened, _ := perdurepb.NewAdminClient(h.conn).EnsureDurable(h.ctx, &perdurepb.SubscribeOpen{Endpoint: o.store, Durable: o.durable, MustExist: true})
	return opened.GetDurableId()
}

func (h *host) allIDs(o object) (ids []message.ID) {
	s, err := h.client.Admin().Store(h.ctx, o.store)
	h.must(err)
	for id := range s.LastID {
		ids = append(ids, id+1)
	}
	return ids
}

func errorOf[T any](_ T, err error) error { return err }

func publish(h *host, o object) error {
	p, err := h.client.Publisher(h.ctx, o.store)
	h.must(err)
	return cmp.Or(errorOf(p.Publish(h.ctx, &message.Message{Key: h.entryKey()})), p.Close(h.ctx))
}

func transact(h *host, o object) error {
	tx := h.client.Tx().Publish(o.store, &message.Message{Key: h.entryKey()}).Publish(o.store, &message.Message{Key: "head", Body: []byte("x")})
	return errorOf(tx.Commit(h.ctx))
}

func deleteKeys(h *host, o object) error {
	m, err := h.client.Map(h.ctx, o.store, cmp.Or(o.durable, realm.TopologyDurable), client.MustExist())
	if err != nil {
		return err
	}
	head, err := m.Get(h.ctx, "head")
	if err != nil {
		return err
	}
	return errorOf(h.client.Tx().ExpectVersion(m, "head", head.Version()).Delete(m, "head", h.entryKey()).Commit(h.ctx))
}

func (h *host) saved(o object) ([]byte, error) {
	file, _, err := h.fleet.SaveAnywhere(h.ctx, &perdurepb.SaveClusterRequest{Cluster: "main", Stores: []string{o.store}, Online: true})
	return file, err
}

func save(h *host, o object) error { return errorOf(h.saved(o)) }

// load fails for a state that fits, because the cluster is not suspended.
func load(h *host, o object) error {
	file, err := h.saved(o)
	h.must(err)
	return errorOf(h.fleet.LoadAnywhere(h.ctx, &perdurepb.LoadOpen{Cluster: "main", Replace: true}, file))
}

func join(h *host, o object) error {
	g, err := h.client.Group(h.ctx, o.store, o.store)
	if err != nil {
		return err
	}
	return g.Leave(h.ctx)
}

func unsubscribeByID(h *host, o object) error {
	return errorOf(perdurepb.NewAdminClient(h.conn).Unsubscribe(h.ctx, &perdurepb.UnsubscribeRequest{Endpoint: o.store, DurableId: h.durableID(o)}))
}

func purgeByID(h *host, o object) error {
	all := admin.Selection{IDs: h.allIDs(o)}
	if o.durable == "" {
		return errorOf(admin.New(h.client).PurgeStoreMessages(h.ctx, o.store, all))
	}
	return errorOf(admin.New(h.client).PurgeMessages(h.ctx, o.store, o.durable, all))
}

func redrive(h *host, o object) error {
	return errorOf(perdurepb.NewAdminClient(h.conn).RedriveDeadLetters(h.ctx, &perdurepb.RedriveDeadLettersRequest{Store: o.store}))
}

const durablePath = "/v1/endpoints/{endpoint}/durables/{durable}"

// acknowledge receives a message, and gives its receipt to a route.
func (h *host) acknowledge(o object, path string) error {
	var received struct{ Messages []struct{ Receipt string } }
	text, err := h.route("POST", h.node.URL()+durablePath+"/receive", `{"wait": "20s"}`, o)
	if err = cmp.Or(err, json.Unmarshal(text, &received)); err != nil || len(received.Messages) == 0 {
		return cmp.Or(err, errors.New("no message"))
	}
	return errorOf(h.route("POST", h.node.URL()+path, `{"ack": ["`+received.Messages[0].Receipt+`"]}`, o))
}

func settle(h *host, o object) error { return h.acknowledge(o, durablePath+"/settle") }

func settleInTransaction(h *host, o object) error { return h.acknowledge(o, "/v1/transactions") }

func moveThereAndBack(h *host, o object) error {
	move := func(from, to string) error {
		return errorOf(ask(h.ctx, "POST", "http://"+h.node.Ops+"/api/v1/amqp/move", fmt.Sprintf(`{"vhost": %q, "queue": %q, "to": %q}`, h.name, from, to)))
	}
	return cmp.Or(move(o.durable, "side"), move("side", "billing"))
}

// deleteQueue also declares the queue again.
func deleteQueue(h *host, o object) error {
	defer h.declare()
	return errorOf(ask(h.ctx, "DELETE", "http://"+h.node.Ops+"/api/v1/amqp/queues?vhost="+h.name+"&stored_as="+url.QueryEscape(o.durable), ""))
}

func deleteTap(h *host, o object) error { return h.client.Admin().DeleteDurable(h.ctx, o.store, "tap") }

func resume(h *host, o object) error {
	return admin.New(h.client).ResumeDurable(h.ctx, o.store, o.durable)
}

func allowWrites(h *host, o object) error {
	return errorOf(admin.New(h.client).SetReadOnly(h.ctx, "main", o.store, false))
}
