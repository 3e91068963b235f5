//go:build amqp && linux

package amqp

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/integration/amqp/internal/broker"
)

// openManaged starts a broker whose network has the management API at port 15672. It has the users and virtual hosts that rabbit-hole needs.
func openManaged(t *testing.T, name string) side {
	if name == door { // without security, each user exists
		s := open(t, name)
		file := filepath.Join(t.TempDir(), "hosts.json")
		must(t, os.WriteFile(file, []byte(`{"vhosts": [{"name": "rabbit/hole"}]}`), 0o600))
		s.operate(t, "amqp", "import", file, "--users", "--yes")
		s.door.Await(t, "the second virtual host", func() bool {
			_, err := s.askAPI(t.Context(), "GET", "/aliveness-test/rabbit%2Fhole", "")
			return err == nil
		})
		return s
	}
	s := side{Network: broker.Isolate(t)}
	_, run := broker.StartRabbitWithTools(t, s.Network)
	for _, line := range []string{
		"await_startup", "eval application:set_env(rabbit,collect_statistics_interval,200).",
		"add_vhost rabbit/hole", "set_permissions -p rabbit/hole guest .* .* .*",
		"add_user policymaker policymaker", "set_user_tags policymaker policymaker", "set_permissions -p / policymaker .* .* .*",
	} {
		run("rabbitmqctl", strings.Fields(line)...)
	}
	run("rabbitmq-plugins", "enable", "rabbitmq_management")
	return s
}

// openProvisioned is openManaged with logins. guest administers, and has patterns, so that a tool can change them.
func openProvisioned(t *testing.T, name string) side {
	s := openManaged(t, name)
	s.secureWith(t, `
security:
  users:
    - name: guest
      allow:
        - {may: [write-realm]}
        - {may: [administer], clusters: ['*']}
        - {vhost: /, configure: .*, write: .*, read: .*}
        - {vhost: rabbit/hole, configure: .*, write: .*, read: .*}
    - {name: policymaker, tags: policymaker, allow: [{vhost: /, configure: .*, write: .*, read: .*}]}
`)
	if s.door != nil {
		_, err := s.askAPI(t.Context(), "PUT", "/users/policymaker", `{"password": "policymaker", "tags": "policymaker"}`)
		must(t, err)
	}
	return s
}

func (s side) askAPI(ctx context.Context, method, path, body string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, *limit)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, "http://127.0.0.1:15672/api"+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.SetBasicAuth("guest", "guest")
	r.Header.Set("Content-Type", "application/json")
	web := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return s.Dial(ctx, address) }}
	defer web.CloseIdleConnections()
	response, err := web.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s %s", method, path, response.Status, text)
	}
	return text, err
}

func (s side) guestChannel(t *testing.T) *amqp091.Channel {
	dial := func(_, _ string) (net.Conn, error) { return s.Dial(t.Context(), "127.0.0.1:5672") }
	c, err := amqp091.DialConfig(url, amqp091.Config{Dial: dial})
	must(t, err)
	t.Cleanup(func() { _ = c.Close() }) // the test has its result
	ch, err := c.Channel()
	must(t, err)
	return ch
}

// rabbitmqadmin runs the script that comes with RabbitMQ. It reads no configuration of the machine.
func (s side) rabbitmqadmin(t *testing.T, line string) string {
	t.Helper()
	scripts, _ := filepath.Glob(filepath.Join(os.Getenv("PERDURE_TEST_RABBITMQ"), "../lib/rabbitmq/plugins/rabbitmq_management-*/priv/www/cli/rabbitmqadmin"))
	if len(scripts) != 1 {
		t.Fatalf("the installed RabbitMQ has %d scripts rabbitmqadmin", len(scripts))
	}
	args := append([]string{"python3", scripts[0], "-H", "127.0.0.1", "-P", "15672", "-V", "/", "-f", "tsv"}, strings.Fields(line)...)
	out, err := s.run(t.Context(), *limit, []string{"HOME=" + t.TempDir()}, args...)
	if err != nil {
		t.Fatalf("rabbitmqadmin %s: %v\n%s", line, err, out)
	}
	return out
}

// adminLines must print the same on both sides.
const adminLines = `declare policy name=short pattern=^mail definition={"max-length":50,"message-ttl":3600000} apply-to=queues priority=2
declare operator_policy name=cap pattern=^mail definition={"max-length":40} apply-to=queues
declare exchange name=shop type=topic
declare exchange name=inner type=fanout internal=true
declare queue name=mail queue_type=classic arguments={"x-max-priority":3}
declare queue name=bills queue_type=quorum arguments={"x-delivery-limit":7}
declare queue name=scratch
declare binding source=shop destination=mail routing_key=order.#
declare binding source=shop destination=bills routing_key=*.paid
declare binding source=shop destination=inner destination_type=exchange
publish exchange=shop routing_key=order.new payload=one
publish exchange=shop routing_key=order.paid payload=two
publish exchange=shop routing_key=order.paid payload=three
publish routing_key=nowhere payload=lost
publish routing_key=scratch payload=first properties={"type":"note","headers":{"n":1}}
publish routing_key=scratch payload=second
get queue=scratch --depth=3
get queue=scratch ackmode=ack_requeue_false --depth=3
purge queue name=scratch
get queue=scratch
delete queue name=scratch
list queues name durable
list vhosts name
list policies name pattern priority`

const bindingFields = "source vhost destination destination_type routing_key arguments properties_key"

// toolFields has the fields that scalers, monitors and frameworks read. After a ?, only the type must agree.
var toolFields = map[string]string{
	"/queues/%2F": "name vhost type durable auto_delete exclusive arguments policy operator_policy state consumers ?node " +
		"messages messages_ready messages_unacknowledged",
	"/queues/%2F/mail":  "effective_policy_definition message_stats.publish ?message_stats.publish_details.rate ?message_stats.deliver_get_details.rate",
	"/queues/%2F/bills": "type delivery_limit",
	"/queues/%2F?page=1&use_regex=true&pagination=false&name=%5Em&page_size=10": "page page_count page_size item_count filtered_count total_count ?items",
	"/exchanges/%2F":                            "name vhost type durable auto_delete internal arguments",
	"/bindings/%2F":                             bindingFields,
	"/queues/%2F/mail/bindings":                 bindingFields,
	"/exchanges/%2F/inner/bindings/destination": bindingFields,
	"/policies":                                 "vhost name pattern apply-to definition priority",
	"/operator-policies":                        "vhost name pattern apply-to definition priority",
	"/vhosts/%2F":                               "name messages messages_ready messages_unacknowledged",
	"/connections":                              "vhost user state protocol channels ssl port ?name ?node",
	"/channels":                                 "vhost user number prefetch_count consumer_count messages_unacknowledged",
	"/consumers":                                "consumer_tag queue ack_required prefetch_count active exclusive",
	"/nodes":                                    "running mem_alarm disk_free_alarm partitions ?name ?mem_used ?disk_free ?fd_used",
	"/aliveness-test/%2F":                       "status",
	"/overview": "object_totals.queues object_totals.consumers object_totals.connections object_totals.channels disable_stats " +
		"queue_totals.messages queue_totals.messages_ready queue_totals.messages_unacknowledged ?message_stats.publish ?rabbitmq_version ?cluster_name " +
		"?node ?erlang_version ?erlang_full_version ?product_name ?product_version ?statistics_db_event_queue ?churn_rates ?listeners",
}

// TestManagement builds one topology and backlog on both brokers with rabbitmqadmin, and compares what tools read.
func TestManagement(t *testing.T) {
	if len(sides(t)) < 2 {
		t.Log("NOT RUN: it needs both brokers")
		return
	}
	theirs, ours := openManaged(t, rabbitmq), openManaged(t, door)
	for line := range strings.Lines(adminLines) {
		if want, got := theirs.rabbitmqadmin(t, line), ours.rabbitmqadmin(t, line); got != want {
			t.Errorf("rabbitmqadmin %s\nRabbitMQ:\n%s\nthe door:\n%s", line, want, got)
		}
	}
	var exports [2]map[string]any
	for i, s := range []side{theirs, ours} {
		file := filepath.Join(t.TempDir(), "definitions.json")
		s.rabbitmqadmin(t, "export "+file)
		text, err := os.ReadFile(file)
		must(t, cmp.Or(err, json.Unmarshal(text, &exports[i])))
		ch := s.guestChannel(t)
		must(t, ch.Qos(1, 0, false))
		_, err = ch.Consume("mail", "holder", false, false, false, false, nil)
		must(t, err)
	}
	for _, kind := range []string{"queues", "bindings", "policies"} {
		const fields = "name durable arguments source destination routing_key pattern definition"
		if want, got := fieldLines(exports[0][kind], fields), fieldLines(exports[1][kind], fields); got != want {
			t.Errorf("the exported %s\nRabbitMQ:\n%s\nthe door:\n%s", kind, want, got)
		}
	}
	tick, late := time.Tick(time.Second), time.Now().Add(time.Minute) // RabbitMQ's statistics lag
	for _, path := range slices.Sorted(maps.Keys(toolFields)) {
		want, got := theirs.toolLines(t, path), ours.toolLines(t, path)
		for got != want && time.Now().Before(late) {
			<-tick
			want, got = theirs.toolLines(t, path), ours.toolLines(t, path)
		}
		if got != want {
			t.Errorf("%s\nRabbitMQ:\n%s\nthe door:\n%s", path, want, got)
		}
	}
}

func (s side) toolLines(t *testing.T, path string) string {
	var answer any
	text, err := s.askAPI(t.Context(), "GET", path, "")
	must(t, cmp.Or(err, json.Unmarshal(text, &answer)))
	return fieldLines(answer, toolFields[path])
}

// fieldLines returns some fields of an object, or of each one in a list. Equal lines count once, because the sides differ in their number of nodes.
func fieldLines(answer any, fields string) string {
	rows, isList := answer.([]any)
	if !isList {
		rows = []any{answer}
	}
	var lines []string
	for _, row := range rows {
		line := ""
		for field := range strings.FieldsSeq(fields) {
			path, onlyType := strings.CutPrefix(field, "?")
			value := row
			for name := range strings.SplitSeq(path, ".") {
				members, _ := value.(map[string]any)
				value = members[name]
			}
			if onlyType {
				value = fmt.Sprintf("%T", value)
			}
			line += fmt.Sprintf("%s=%#v ", path, value)
		}
		if !strings.Contains(line, "amq.rabbitmq.") { // RabbitMQ's exchanges for logs and traces
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return strings.Join(slices.Compact(lines), "\n")
}
