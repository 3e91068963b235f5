//go:build versions

package versions

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/integration/harness"
)

// TestDamagedVirtualHosts opens virtual hosts that release 0.4.0 has damaged, and runs the commands that doctor names.
// The README of testdata/frozen lists the damages.
func TestDamagedVirtualHosts(t *testing.T) {
	both(t)
	f := thaw(t, "damaged-hosts")
	f.ServeAMQP()
	f.StartAll()
	door := f.Nodes[1]
	damaged := []string{"purged", "headless", "paused", "matcher", "reset", "letters"}
	f.AwaitIdentical("main")
	run(t, *newProgram, f, "cluster", "lead", "main", "main-1")
	if r := try(t, *newProgram, f, "status", "--check"); r.code != 4 || strings.Contains(r.output, "\namqp-topology") {
		t.Errorf("status --check ends with %d: %s", r.code, r.output)
	}
	openWorkQueue(t, door, "purged")
	remedies := remediesOf(t, f)
	if len(remedies) != len(damaged) {
		t.Errorf("doctor names %q", remedies)
	}
	for _, remedy := range remedies {
		if strings.HasPrefix(remedy, "durable change") || strings.HasPrefix(remedy, "amqp move") {
			remedy += " --yes"
		}
		run(t, "sh", f, "-c", `"$0" `+remedy, *newProgram)
	}
	if left := remediesOf(t, f); len(left) > 0 {
		t.Errorf("doctor still names %q", left)
	}
	for _, name := range damaged {
		w := openWorkQueue(t, door, name)
		w.publish("after")
		for _, body := range []string{"before", "after"} {
			w.check(w.get("work", body).Reject(false))
			w.check(w.get("parked", body).Ack(false))
		}
	}
	commandsOfLastRelease(t, f)
}

// commandsOfLastRelease changes the topology from outside: a new queue, a policy for an existing one, and a deletion.
func commandsOfLastRelease(t *testing.T, f *harness.Fleet) {
	file := filepath.Join(t.TempDir(), "definitions.json")
	if err := os.WriteFile(file, []byte(`{"vhosts": [{"name": "reset"}],
		"queues": [{"vhost": "reset", "name": "parked", "durable": true}, {"vhost": "reset", "name": "new", "durable": true}],
		"policies": [{"vhost": "reset", "name": "p", "pattern": "parked", "apply-to": "queues", "definition": {"dead-letter-exchange": "amq.fanout"}}]}`,
	), 0o600); err != nil {
		t.Fatal(err)
	}
	if said := run(t, *oldProgram, f, "amqp", "import", file, "--yes"); !strings.Contains(said, "created 1 policy, 1 queue; changed 1 queue") {
		t.Fatalf("amqp import: %s", said)
	}
	if shown := run(t, *oldProgram, f, "durable", "show", "amqp.reset", "parked"); !strings.Contains(shown, "amqp-letters.reset") {
		t.Errorf("the queue lacks its policy: %s", shown)
	}
	run(t, *oldProgram, f, "amqp", "purge", "new", "--vhost", "reset", "--yes")
	run(t, *oldProgram, f, "amqp", "delete", "new", "--vhost", "reset", "--yes")
	for _, list := range []string{"store", "durable", "endpoint"} {
		for output, want := range map[string]bool{"table": false, "json": true} {
			if text := run(t, *newProgram, f, list, "ls", "-o", output); strings.Contains(text, "amqp-topology") != want {
				t.Errorf("%s ls prints %s", list, text)
			}
		}
	}
}

// remediesOf returns the arguments of the commands that doctor names for virtual hosts.
func remediesOf(t *testing.T, f *harness.Fleet) (remedies []string) {
	var report struct {
		Findings []struct{ Check, Text, Advice string }
	}
	if err := json.Unmarshal([]byte(try(t, *newProgram, f, "doctor", "-o", "json").output), &report); err != nil {
		t.Fatal(err)
	}
	for _, found := range report.Findings {
		if found.Check == "queues" {
			t.Logf("%s -> %s", found.Text, found.Advice)
			remedies = append(remedies, found.Advice[strings.LastIndex(found.Advice, "perdure ")+len("perdure "):])
		}
	}
	return remedies
}

// workQueue is a channel that has declared the queue work, whose dead letters go to parked.
type workQueue struct {
	t     *testing.T
	vhost string
	ch    *amqp.Channel
}

func openWorkQueue(t *testing.T, n *harness.Node, vhost string) workQueue {
	w := workQueue{t: t, vhost: vhost}
	harness.Await(t, time.Minute, "the queues of "+vhost, func(context.Context) error {
		conn, err := amqp.Dial(n.AMQPURL() + vhost)
		if err != nil {
			return err
		}
		t.Cleanup(func() { _ = conn.Close() }) // the server may have closed it
		if w.ch, err = conn.Channel(); err != nil {
			return err
		}
		for queue, args := range map[string]amqp.Table{"work": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "parked"}, "parked": nil} {
			if _, err := w.ch.QueueDeclare(queue, true, false, false, false, args); err != nil {
				return err
			}
		}
		return w.ch.Confirm(false)
	})
	return w
}

func (w workQueue) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatalf("virtual host %s: %v", w.vhost, err)
	}
}

func (w workQueue) publish(body string) {
	confirmation, err := w.ch.PublishWithDeferredConfirm("", "work", false, false, amqp.Publishing{Body: []byte(body)})
	w.check(err)
	if ok, err := confirmation.WaitContext(within(w.t, time.Minute)); !ok {
		w.t.Fatalf("virtual host %s does not confirm %q: %v", w.vhost, body, err)
	}
}

func (w workQueue) get(queue, body string) (d amqp.Delivery) {
	harness.Await(w.t, time.Minute, "a message of "+queue+" in "+w.vhost, func(context.Context) (err error) {
		d, _, err = w.ch.Get(queue, false)
		w.check(err)
		if string(d.Body) != body {
			return fmt.Errorf("got %q, want %q", d.Body, body)
		}
		return nil
	})
	return d
}
