//go:build unix

package virtual

import (
	"context"
	"fmt"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

// outputs has commands and URLs in the order of the test, each with a text that it must give. QUEUE stands for the name of the queue.
// The pages of the console show the answers of the admin API.
var outputs = []struct{ call, want string }{
	{"amqp queues", "\nQUEUE "},
	{"amqp queues -o json", `"name": "QUEUE"`},
	{"amqp bindings --queue QUEUE", " QUEUE "},
	{"amqp export", `"name": "QUEUE"`},
	{"amqp publish QUEUE body --dry-run", "queue: QUEUE\n"},
	{"amqp browse parked", "in queue QUEUE: rejected"},
	{"amqp browse QUEUE --waiting", "in queue QUEUE: rejected"},
	{`amqp policy set short a {"message-ttl":100} --dry-run`, "QUEUE"},
	{"amqp move parked --dry-run", "to QUEUE\n"},
	{"doctor", " QUEUE in /"},
	{"status", ""},
	{"top --count 1", ""},
	{"durable ls", ""},
	{"durable browse amqp QUEUE", "third"},
	{"store export amqp --durable QUEUE", "third"},
	{"cluster suspend main", ""},
	{"cluster save main --file FILE", ""},
	{"cluster resume main", ""},
	{"state export FILE --store amqp --durable QUEUE", "third"},

	{"OPS/metrics", `perdure_amqp_queue_ready_messages{queue="QUEUE",`},
	{"OPS/metrics", `perdure_amqp_waiting_letters{queue="QUEUE",`},
	{"OPS/api/v1/status", ""},
	{"OPS/api/v1/amqp/queues?detail=true&queue=QUEUE", `"name":"QUEUE"`},
	{"OPS/api/v1/amqp/bindings?queue=QUEUE", `"QUEUE"`},
	{"OPS/api/v1/amqp/notices", `"QUEUE"`},
	{"OPS/api/v1/amqp/messages?queue=parked", `"queue":"QUEUE"`},
	{"OPS/api/v1/amqp/definitions", `"QUEUE"`},
	{"MANAGEMENT/api/queues/%2F/QUEUE", `"name":"QUEUE"`},
	{"MANAGEMENT/api/bindings", `"destination":"QUEUE"`},
}

// outputsWithConsumer follows outputs, because only a queue without a consumer gets notices.
var outputsWithConsumer = []struct{ call, want string }{
	{"amqp consumers", "\nQUEUE "},
	{"OPS/api/v1/amqp/consumers", `"queue":"QUEUE"`},
	{"amqp purge QUEUE --yes", "purged queue QUEUE of"},
	{"amqp delete QUEUE --yes", "deleted queue QUEUE of"},
	{"events", "queue QUEUE of virtual host / is deleted"},
}

// TestQueuesKeepTheirNames uses a name that its durable escapes, and one that contains the separator.
// An output may have an escaped name only within the whole name of a durable, or the id of a binding.
func TestQueuesKeepTheirNames(t *testing.T) {
	testtier.Long(t)
	perdure := harness.Program(t)
	for _, queue := range []string{"_a", "a#b"} {
		t.Run(queue, func(t *testing.T) {
			t.Parallel()
			q := newNamedQueue(t, perdure, queue)
			for _, o := range outputs {
				q.expect(o.call, o.want)
			}
			_, err := q.ch.Consume(queue, "", false, false, false, false, nil)
			q.must(err)
			for _, o := range outputsWithConsumer {
				q.expect(o.call, o.want)
			}
		})
	}
}

// namedQueue is a queue on a server of its own. It has one ready message, one dead letter in the queue parked, and one that waits for room there.
type namedQueue struct {
	*host
	perdure        string // the program
	queue, durable string
	file           string // for a saved state
}

func newNamedQueue(t *testing.T, perdure, queue string) *namedQueue {
	f := harness.New(t, 1)
	n := f.Nodes[0]
	n.ServesAMQP, n.ServesAMQPAPI = true, true
	f.StartAll()
	f.Apply(`realm: test
clusters: [{name: main, durability: async, services: [{name: main-1, server: ` + n.Name + `}]}]
amqp: {vhosts: [{name: /, cluster: main}]}
`)
	h := server{f, n, f.Client(), f.Conn(n)}.open(t, "/")
	_, err := h.ch.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "parked"})
	h.must(err)
	h.must(h.ch.QueueBind(queue, "key", "amq.direct", false, nil))
	for _, other := range []string{"billing", "mail", "side"} { // doctor names only a few queues
		_, err := h.ch.QueueDelete(other, false, false, false)
		h.must(err)
	}
	h.ledger[queue] = []string{"first", "second", "third"}
	for _, body := range h.ledger[queue] {
		h.must(h.ch.Publish("", queue, false, false, amqp.Publishing{Body: []byte(body)}))
	}
	for range 2 {
		h.must(h.take(queue).Reject(false))
	}
	h.awaitStock(stock{parked: 1, buffers: 1, others: 1})
	d, err := h.client.Admin().Durable(h.ctx, h.messages, queue)
	h.must(err)
	return &namedQueue{host: h, perdure: perdure, queue: queue, durable: d.Name, file: filepath.Join(t.TempDir(), "main.state")}
}

// expect repeats a call until it gives a text, because a busy server may answer with a part of a list.
func (q *namedQueue) expect(call, want string) {
	want = strings.ReplaceAll(want, "QUEUE", q.queue)
	bindingID := `"properties_key":"` + url.QueryEscape(q.queue) // the management API makes it for URLs
	withoutIDs := strings.NewReplacer(q.durable, "DURABLE", q.buffer, "BUFFER", bindingID, "BINDING")
	q.t.Run(call, func(t *testing.T) {
		harness.Await(t, *patience, call, func(ctx context.Context) error {
			out, err := q.output(ctx, call)
			if err != nil {
				return fmt.Errorf("%w\n%s", err, out)
			}
			text := withoutIDs.Replace(string(out))
			if !strings.Contains(text, want) || strings.Contains(text, "%5F") || strings.Contains(text, "%23") {
				return fmt.Errorf("want %q, and no escaped name:\n%s", want, text)
			}
			return nil
		})
	})
}

func (q *namedQueue) output(ctx context.Context, call string) ([]byte, error) {
	if strings.Contains(call, "/") {
		places := strings.NewReplacer("OPS", q.node.Ops, "MANAGEMENT", q.node.AMQPAPI, "QUEUE", url.QueryEscape(q.queue))
		return ask(ctx, "GET", "http://"+places.Replace(call), "")
	}
	args := strings.Fields(call)
	for i := range args {
		args[i] = strings.NewReplacer("QUEUE", q.queue, "FILE", q.file).Replace(args[i])
	}
	cmd := exec.CommandContext(ctx, q.perdure, args...)
	cmd.Env = []string{"PERDURE_CONNECT=" + q.fleet.Connect(), "XDG_CONFIG_HOME=" + filepath.Dir(q.file)}
	out, err := cmd.CombinedOutput()
	if call == "doctor" { // it may also find a problem of the machine
		return out, nil
	}
	return out, err
}
