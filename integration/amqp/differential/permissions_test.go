//go:build amqp && linux

package differential

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/integration/amqp/internal/broker"
)

const (
	drawnUsers   = 60
	drawnMethods = 50 // of each user
)

var (
	drawnPatterns  = []string{"", "^$", ".*", ".*", `^a\.`, `^b\.`, `\.q$`, `\.x`, `^(a\..*|amq\.default)$`, `^amq\.`, `^(?!a\.).*`, `^(a\.q|b\.x|amq\.gen.*)$`}
	drawnQueues    = []string{"a.q", "b.q", "c.q"}
	drawnExchanges = []string{"a.x", "b.x", "c.x", "amq.direct", ""}
)

// connectionAt logs in with the user's name as its password.
func connectionAt(address, user string) (*amqp.Connection, error) {
	return amqp.Dial("amqp://" + user + ":" + user + "@" + address)
}

func channelAt(t *testing.T, address, user string) *amqp.Channel {
	c, err := connectionAt(address, user)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() }) // the test has its result
	ch, err := c.Channel()
	if err != nil {
		t.Fatal(err)
	}
	return ch
}

// publishTo publishes 100 bytes, and waits for the outcome.
func publishTo(ch *amqp.Channel, exchange, key string) error {
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	if err := ch.Confirm(false); err != nil {
		return err
	}
	answer, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{Body: make([]byte, 100)})
	if err != nil || answer.Wait() {
		return err
	}
	return <-closed
}

// drawMethod returns a description, and what carries the method out.
func drawMethod(rng *rand.Rand) (string, func(*amqp.Channel) error) {
	pick := func(names []string) string { return names[rng.IntN(len(names))] }
	q, x, to := pick(drawnQueues), pick(drawnExchanges), pick(drawnExchanges)
	only := func(_ any, err error) error { return err }
	methods := []struct {
		name string
		do   func(*amqp.Channel) error
	}{
		{"queue.declare", func(ch *amqp.Channel) error { return only(ch.QueueDeclare(q, true, false, false, false, nil)) }},
		{"queue.declare without a name", func(ch *amqp.Channel) error { return only(ch.QueueDeclare("", false, false, true, false, nil)) }},
		{"queue.declare with letters", func(ch *amqp.Channel) error {
			return only(ch.QueueDeclare(q, true, false, false, false, amqp.Table{"x-dead-letter-exchange": to}))
		}},
		{"passive queue.declare", func(ch *amqp.Channel) error { return only(ch.QueueDeclarePassive(q, true, false, false, false, nil)) }},
		{"queue.delete", func(ch *amqp.Channel) error { return only(ch.QueueDelete(q, false, false, false)) }},
		{"queue.purge", func(ch *amqp.Channel) error { return only(ch.QueuePurge(q, false)) }},
		{"queue.bind", func(ch *amqp.Channel) error { return ch.QueueBind(q, "k", x, false, nil) }},
		{"queue.unbind", func(ch *amqp.Channel) error { return ch.QueueUnbind(q, "k", x, nil) }},
		{"exchange.declare", func(ch *amqp.Channel) error { return ch.ExchangeDeclare(x, "direct", true, false, false, false, nil) }},
		{"exchange.declare with an alternate", func(ch *amqp.Channel) error {
			return ch.ExchangeDeclare(x, "direct", true, false, false, false, amqp.Table{"alternate-exchange": to})
		}},
		{"passive exchange.declare", func(ch *amqp.Channel) error {
			return ch.ExchangeDeclarePassive(x, "direct", true, false, false, false, nil)
		}},
		{"exchange.delete", func(ch *amqp.Channel) error { return ch.ExchangeDelete(x, false, false) }},
		{"exchange.bind", func(ch *amqp.Channel) error { return ch.ExchangeBind(to, "k", x, false, nil) }},
		{"exchange.unbind", func(ch *amqp.Channel) error { return ch.ExchangeUnbind(to, "k", x, false, nil) }},
		{"basic.publish", func(ch *amqp.Channel) error { return publishTo(ch, x, q) }},
		{"basic.consume", func(ch *amqp.Channel) error { return only(ch.Consume(q, "", false, false, false, false, nil)) }},
		{"direct reply-to", func(ch *amqp.Channel) error {
			return only(ch.Consume("amq.rabbitmq.reply-to", "", true, false, false, false, nil))
		}},
		{"basic.get", func(ch *amqp.Channel) error {
			_, _, err := ch.Get(q, true)
			return err
		}},
	}
	m := methods[rng.IntN(len(methods))]
	return fmt.Sprintf("%s (queue %q, exchange %q, to %q)", m.name, q, x, to), m.do
}

// codeOf carries out a method on a new channel. It returns 200, or the code of the refusal.
func codeOf(t *testing.T, c *amqp.Connection, do func(*amqp.Channel) error) int {
	ch, err := c.Channel()
	if err == nil {
		defer ch.Close()
		err = do(ch)
	}
	if e, ok := errors.AsType[*amqp.Error](err); ok && e != nil {
		return e.Code
	}
	if err != nil {
		t.Fatal(err)
	}
	return 200
}

// testPermissions imports users with drawn patterns into both brokers, which must then give each method the same reply code.
func testPermissions(t *testing.T, p pair, control func(...string) string, door *broker.Door) {
	rng, dir := rand.New(rand.NewPCG(*firstSeed, 1)), t.TempDir()
	var users, permissions []map[string]string
	for i := range drawnUsers {
		name := fmt.Sprint("user-", i)
		permission := map[string]string{"user": name, "vhost": "/"}
		for _, right := range []string{"configure", "write", "read"} {
			permission[right] = drawnPatterns[rng.IntN(len(drawnPatterns))]
		}
		users, permissions = append(users, map[string]string{"name": name, "password": name, "tags": ""}), append(permissions, permission)
	}
	write := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	perdure := func(args ...string) string {
		out, err := door.Perdure(append(args, "--connect", door.Connect)...)
		if err != nil {
			t.Fatalf("perdure %q: %v\n%s", args, err, out)
		}
		return out
	}
	text, _ := json.Marshal(map[string]any{"users": users, "permissions": permissions}) // it has only texts
	file, password := write("definitions.json", string(text)), write("password", "a password")
	control("import_definitions", file)
	perdure("user", "create", "admin", "--new-password-file", password)
	const admin = "security: {users: [{name: admin, allow: [{may: [write-realm]}, {may: [administer], clusters: ['*']}]}]}\n"
	perdure("realm", "apply", write("realm.yaml", perdure("realm", "get")+admin))
	perdure("amqp", "import", file, "--users", "--yes", "--user", "admin", "--password-file", password)

	codes := map[int]int{}
	for _, permission := range permissions {
		var connections [2]*amqp.Connection
		for side, address := range []string{p.rabbit, p.door} {
			door.Await(t, "log in at "+address, func() bool { // RabbitMQ imports in the background
				c, err := connectionAt(address, permission["user"])
				connections[side] = c
				return err == nil
			})
		}
		for range drawnMethods {
			what, do := drawMethod(rng)
			want, got := codeOf(t, connections[0], do), codeOf(t, connections[1], do)
			codes[want]++
			if got != want && !(onlyPublishes(permission) && strings.HasPrefix(what, "direct reply-to")) {
				t.Errorf("%v: %s gets %d from RabbitMQ, and %d from the door", permission, what, want, got)
			}
		}
		for _, c := range connections {
			_ = c.Close() // the test has its result
		}
	}
	t.Log("the reply codes:", codes)
}

// onlyPublishes reports whether an import gives a user the permission publish, and no patterns. docs/rabbitmq/moving.md says that it lacks direct reply-to.
func onlyPublishes(permission map[string]string) bool {
	none := []string{"", "^$"}
	return permission["write"] == ".*" && slices.Contains(none, permission["configure"]) && slices.Contains(none, permission["read"])
}
