//go:build amqp && linux

package amqp

import (
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/integration/amqp/internal/broker"
)

// All these addresses exist only on the loopback device of the test's own network namespace.
const (
	oldHost      = "127.0.0.1"
	newHost      = "10.0.0.1"
	programHost  = "10.0.0.9"
	unlistedHost = "10.0.1.9"

	moverPassword = "moves-it-all"
	movedBacklog  = 10_000 // of each tenant
	adminOnly     = `realm: shop
clusters: [{name: main}]
security:
  users:
  - {name: admin, allow: [{may: [write-realm]}, {may: [administer], clusters: ['*']}]}
`
)

// A tenant is a program with its user, its virtual host and its queue.
type tenant struct{ user, password, vhost, path, queue, queueType string }

var tenants = []tenant{{"shop", "pizza", "/", "%2F", "orders", "classic"}, {"clerk", "ledger-2026", "billing", "billing", "invoices", "quorum"}}

// A secured RabbitMQ moves to Perdure and back, by the commands of docs/rabbitmq/moving.md. Its programs change only the host.
func TestMove(t *testing.T) {
	if len(sides(t)) < 2 {
		t.Log("NOT RUN: it needs both brokers")
		return
	}
	m := newMigration(t)
	for _, p := range tenants {
		m.settle(p)
	}
	m.fillCapped()
	m.startPerdure()
	m.follow(m.block("rabbitmqctl export_definitions"))
	if out := m.perdure("amqp", "import", "definitions.json", "--users"); !strings.Contains(out, "nothing to change") {
		t.Errorf("a second import has work:\n%s", out)
	}
	m.addMover()
	m.follow(m.block("perdure user create mover"))
	m.moveCapped()
	for _, p := range tenants {
		m.shovel("in", p)
		ch := m.start(p, newHost)
		m.drain(ch, p, p.queue, movedBacklog)
		m.rejectInLaterQueue(ch, p)
		m.publish(ch, p, "events", "new", 100)
	}

	mistaken, stranger := tenants[0], tenants[0]
	mistaken.password, stranger.path = "pasta", tenants[1].path
	for p, from := range map[tenant]string{mistaken: programHost, stranger: programHost, tenants[0]: unlistedHost} {
		if _, err := m.connect(p, from, newHost); err == nil {
			t.Errorf("%+v has logged in from %s", p, from)
		}
	}

	m.follow(m.block("perdure amqp export"))
	for _, p := range tenants {
		m.server.Await(t, "RabbitMQ imports the later queue", func() bool {
			return strings.Contains(m.tool("rabbitmqctl", "list_queues", "-p", p.vhost, "name", "policy"), "work.later\tletters")
		})
		m.shovel("back", p)
		m.drain(m.start(p, oldHost), p, p.queue, 100)
	}
}

// migration has both brokers in one network.
type migration struct {
	t         *testing.T
	ctx       context.Context // its end closes all connections, and so ends each wait
	network   *broker.Network
	tool      func(name string, args ...string) string // of RabbitMQ
	server    *broker.Process
	dir, page string
}

func newMigration(t *testing.T) *migration {
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	t.Cleanup(cancel)
	m := &migration{t: t, ctx: ctx, network: broker.Isolate(t), dir: t.TempDir()}
	page, err := os.ReadFile("../../docs/rabbitmq/moving.md")
	m.check(err)
	m.page = strings.NewReplacer("PASSWORD", moverPassword, "mq.example.com", newHost).Replace(string(page))
	m.network.AddAddresses(t, newHost, programHost, unlistedHost)
	_, m.tool = broker.StartRabbitWithTools(t, m.network)
	return m
}

func (m *migration) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *migration) write(name, text string) {
	m.check(os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o600))
}

// block returns the block of the page that begins with a text.
func (m *migration) block(begins string) string {
	found := regexp.MustCompile("(?s)```[a-z]+\n(" + regexp.QuoteMeta(begins) + ".*?)```").FindStringSubmatch(m.page)
	if found == nil {
		m.t.Fatalf("the page has no block that begins with %q", begins)
	}
	return found[1]
}

var shellWord = regexp.MustCompile(`'[^']*'|\S+`)

// follow runs the commands of a block.
func (m *migration) follow(block string) {
	for line := range strings.Lines(strings.ReplaceAll(block, "\n  ", " ")) {
		call, file, redirected := strings.Cut(strings.TrimSpace(line), " > ")
		words := shellWord.FindAllString(call, -1)
		for i, word := range words {
			words[i] = strings.Trim(word, "'")
			if word == "definitions.json" || word == "devices.json" {
				words[i] = filepath.Join(m.dir, word)
			}
		}
		switch {
		case words[0] != "perdure":
			m.tool(words[0], words[1:]...)
		case redirected:
			var out strings.Builder
			m.perdureInto(&out, words[1:]...)
			m.write(file, out.String())
		default:
			m.perdure(words[1:]...)
		}
	}
}

func (m *migration) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(m.ctx, os.Getenv("PERDURE_TEST_PROGRAM"), args...)
	cmd.Dir, cmd.Env = m.dir, []string{"HOME=" + m.dir}
	return cmd
}

// perdure runs a command as admin.
func (m *migration) perdure(args ...string) string { return m.perdureInto(nil, args...) }

// perdureInto is perdure with its standard output redirected.
func (m *migration) perdureInto(stdout io.Writer, args ...string) string {
	cmd := m.command(args...)
	cmd.Stdout = stdout
	cmd.Env = append(cmd.Env, "PERDURE_CONNECT="+newHost+":7400", "PERDURE_CLIENT_TLS_DIR=tls/admin")
	out, err := m.network.Run(cmd)
	if err != nil {
		m.t.Fatalf("perdure %q: %v\n%s", args, err, out)
	}
	return out
}

// startPerdure starts a server with certificates, and without virtual hosts.
func (m *migration) startPerdure() {
	place := filepath.Join(m.dir, "tls", "s1")
	m.perdure("tls", "init", "--servers", "s1="+newHost, "--clients", "admin", "--place", place)
	config, err := os.ReadFile(filepath.Join(place, "server.yaml"))
	m.check(err)
	m.write("server.yaml", string(config)+"listen_amqp: "+newHost+":5672\nplain_logins: 10.0.0.0/24\n")
	m.server = m.network.Start(m.t, m.command("server", "--config", "server.yaml", "--data", "data"), filepath.Join(m.dir, "server.log"))
	m.server.Await(m.t, "start the server", func() bool { return strings.Contains(m.server.Output(), "server s1 is ready") })
	m.write("realm.yaml", adminOnly)
	m.perdure("realm", "apply", "realm.yaml")
}

// addMover adds the user of the shovel after the import, as the page says. An earlier grant would name no virtual host yet.
func (m *migration) addMover() {
	var definition strings.Builder
	m.perdureInto(&definition, "realm", "get")
	mover := strings.TrimLeft(strings.TrimPrefix(m.block("users:"), "users:\n"), " ")
	m.write("realm.yaml", regexp.MustCompile(`users:\n( *)`).ReplaceAllString(definition.String(), "${0}"+mover+"${1}"))
	m.perdure("realm", "apply", "realm.yaml")
	m.write("mover.password", moverPassword)
}

// settle gives a tenant its user, its policy and its backlog at RabbitMQ.
func (m *migration) settle(p tenant) {
	if p.vhost != "/" {
		m.tool("rabbitmqctl", "add_vhost", p.vhost)
	}
	m.tool("rabbitmqctl", "add_user", p.user, p.password)
	m.tool("rabbitmqctl", "set_permissions", "-p", p.vhost, p.user, ".*", ".*", ".*")
	m.tool("rabbitmqctl", "set_policy", "-p", p.vhost, "--apply-to", "queues", "letters", `^work\.`, `{"dead-letter-exchange": "dead"}`)
	ch := m.start(p, oldHost)
	_, err := ch.QueueDeclare("dead", true, false, false, false, nil)
	m.check(err)
	for exchange, queue := range map[string]string{"events": p.queue, "dead": "dead"} {
		m.check(ch.ExchangeDeclare(exchange, "topic", true, false, false, false, nil))
		m.check(ch.QueueBind(queue, "#", exchange, false, nil))
	}
	m.publish(ch, p, "events", "old", movedBacklog)
}

// capped is a queue whose backlog fits its limit of bytes only if that counts nothing but bodies.
var capped = tenant{"clerk", "ledger-2026", "billing", "billing", "capped", "classic"}

const cappedBacklog = 1000

func (m *migration) fillCapped() {
	m.tool("rabbitmqctl", "set_policy", "-p", capped.vhost, "cap", "^capped$", `{"max-length-bytes": 10000}`)
	m.publish(m.start(capped, oldHost), capped, "", capped.queue, cappedBacklog)
}

// moveCapped follows the guide, at first with a limit that is too low. No message may be lost.
func (m *migration) moveCapped() {
	here, there := m.start(capped, newHost), m.start(capped, oldHost)
	count := func(ch *rabbit.Channel) int {
		q, err := ch.QueueDeclarePassive(capped.queue, true, false, false, false, nil)
		m.check(err)
		return q.Messages
	}
	m.follow(m.block("perdure amqp policy set moving"))
	m.perdure("amqp", "policy", "set", "cap", "^capped$", `{"max-length-bytes": 1000}`, "--vhost", capped.vhost, "--yes")
	m.shovel("in", capped)
	if count(here) >= cappedBacklog {
		m.t.Fatal("the backlog fits its limit")
	}
	m.perdure("amqp", "policy", "set", "cap", "^capped$", `{"max-length-bytes": 10000}`, "--vhost", capped.vhost, "--yes")
	m.shovel("in", capped)
	m.follow(m.block("perdure amqp policy delete moving"))
	bodies := map[string]bool{}
	for range count(here) {
		d, _, err := here.Get(capped.queue, true)
		m.check(err)
		bodies[string(d.Body)] = true
	}
	if len(bodies) != cappedBacklog || count(there) > 0 {
		m.t.Errorf("%d of %d messages have moved, and %d are left", len(bodies), cappedBacklog, count(there))
	}
}

// shovel moves a tenant's queue in or back, and waits until the shovel has deleted itself.
func (m *migration) shovel(direction string, p tenant) {
	m.follow(strings.NewReplacer("billing", p.path, "invoices", p.queue).Replace(m.block("rabbitmqctl set_parameter shovel " + direction)))
	name := direction + "-" + p.queue
	m.server.Await(m.t, "the shovel "+name+" ends", func() bool { return !strings.Contains(m.tool("rabbitmqctl", "list_parameters"), name) })
}

func (m *migration) connect(p tenant, from, host string) (*rabbit.Connection, error) {
	return rabbit.DialConfig("amqp://"+p.user+":"+p.password+"@"+host+"/"+p.path, rabbit.Config{Dial: func(_, address string) (net.Conn, error) {
		c, err := m.network.DialFrom(m.ctx, from, address)
		if err == nil {
			context.AfterFunc(m.ctx, func() { _ = c.Close() }) // it may be closed already
		}
		return c, err
	}})
}

// start does what the program does when it starts.
func (m *migration) start(p tenant, host string) *rabbit.Channel {
	conn, err := m.connect(p, programHost, host)
	m.check(err)
	ch, err := conn.Channel()
	m.check(err)
	m.check(ch.Confirm(false))
	m.check(ch.Qos(500, 0, false))
	_, err = ch.QueueDeclare(p.queue, true, false, false, false, rabbit.Table{"x-queue-type": p.queueType})
	m.check(err)
	return ch
}

// publish sends numbered messages with the tenant's user_id.
func (m *migration) publish(ch *rabbit.Channel, p tenant, exchange, key string, count int) {
	var sent []*rabbit.DeferredConfirmation
	for i := range count {
		content := rabbit.Publishing{DeliveryMode: rabbit.Persistent, UserId: p.user, Body: []byte(strconv.Itoa(i))}
		confirmation, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, content)
		m.check(err)
		sent = append(sent, confirmation)
	}
	for i, confirmation := range sent {
		if !confirmation.Wait() {
			m.t.Fatalf("message %d of %s is not confirmed", i, p.user)
		}
	}
}

// drain checks that a queue has the messages of one call of publish: each once, and in order.
func (m *migration) drain(ch *rabbit.Channel, p tenant, queue string, count int) {
	m.server.Await(m.t, queue+" has "+strconv.Itoa(count)+" messages", func() bool {
		q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		m.check(err)
		return q.Messages == count
	})
	deliveries, err := ch.Consume(queue, queue, false, false, false, false, nil)
	m.check(err)
	for i := range count {
		d := <-deliveries
		if string(d.Body) != strconv.Itoa(i) || d.UserId != p.user {
			m.t.Fatalf("message %d of %s is %q of user %q", i, queue, d.Body, d.UserId)
		}
		m.check(d.Ack(false))
	}
	m.check(ch.Cancel(queue, false))
}

// rejectInLaterQueue checks that the policy reaches a queue that the export did not have.
func (m *migration) rejectInLaterQueue(ch *rabbit.Channel, p tenant) {
	q, err := ch.QueueDeclare("work.later", true, false, false, false, nil)
	m.check(err)
	m.publish(ch, p, "", q.Name, 1)
	d, _, err := ch.Get(q.Name, false)
	m.check(err)
	m.check(d.Reject(false))
	m.drain(ch, p, "dead", 1)
}
