//go:build amqp && linux

package amqp

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/integration/amqp/internal/broker"
	"github.com/perdure/perdure/internal/passwords"
)

var (
	onlySide = flag.String("side", "", "door or rabbitmq; by default both")
	only     = flag.String("only", "", "a regular expression for the names of the suites' tests, and of the clients")
	tries    = flag.Int("tries", 2, "how often a test of a suite may run until it passes; many of them depend on the real clock")
	limit    = flag.Duration("limit", 5*time.Minute, "the time for one test of a suite, and for one client")
)

const door, rabbitmq = "door", "rabbitmq"

// sides returns the names of the brokers that the flags choose.
func sides(t *testing.T) []string {
	switch *onlySide {
	case "":
		return []string{rabbitmq, door}
	case door, rabbitmq:
		return []string{*onlySide}
	}
	t.Fatalf("-side %s: it must be door or rabbitmq", *onlySide)
	return nil
}

// chosen reports whether -only chooses a name.
func chosen(t *testing.T, name string) bool {
	ok, err := regexp.MatchString(*only, name)
	if err != nil {
		t.Fatalf("-only: %v", err)
	}
	return ok
}

// A side is a broker at localhost:5672 in a network of its own.
type side struct {
	*broker.Network
	door *broker.Door // nil for RabbitMQ
}

const url = "amqp://guest:guest@localhost:5672/"

// open starts a broker. The server at the door's port 5672 is a follower, as it is for most clients.
func open(t *testing.T, name string) side {
	s := side{Network: broker.Isolate(t)}
	if name == rabbitmq {
		broker.StartRabbit(t, s.Network)
		return s
	}
	s.door = broker.StartDoor(t, s.Network)
	t.Cleanup(func() { s.reportCrashes(t) })
	s.lead(t, "main-2")
	return s
}

const guestOnly = `
security:
  users:
    - {name: guest, allow: [{may: [write-realm]}, {may: [publish, subscribe, create-durables], endpoints: [amqp]}]}
`

// secure gives the door the only user that a new RabbitMQ has.
func (s side) secure(t *testing.T) { s.secureWith(t, guestOnly) }

// secureWith gives the door a section security, and the password of guest.
func (s side) secureWith(t *testing.T, section string) {
	if s.door == nil {
		return
	}
	// The suite has the password guest, which is too short for perdure user create. So the test sends the hash itself.
	user := &perdurepb.PutUserRequest{Name: "guest", Hash: passwords.Hash([]byte("guest"))}
	s.door.Await(t, "create the user guest", func() bool {
		return slices.ContainsFunc(strings.Split(s.door.Connect, ","), func(address string) bool {
			c, err := grpc.NewClient("passthrough:"+address, grpc.WithContextDialer(s.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err == nil {
				defer c.Close()
				_, err = perdurepb.NewAdminClient(c).PutUser(t.Context(), user)
			}
			return err == nil
		})
	})
	file := filepath.Join(t.TempDir(), "realm.yaml")
	out, err := s.door.Perdure("realm", "get", "--connect", s.door.Connect)
	if err == nil {
		err = os.WriteFile(file, []byte(out+section), 0o600)
	}
	if err == nil {
		out, err = s.door.Perdure("realm", "apply", file, "--connect", s.door.Connect)
	}
	if err != nil {
		t.Fatalf("secure the realm: %v\n%s", err, out)
	}
}

// lead moves the leadership. A service that has just started may need a moment until it can lead.
func (s side) lead(t *testing.T, service string) {
	t.Helper()
	s.door.Await(t, "let "+service+" lead", func() bool {
		_, err := s.door.Perdure("cluster", "lead", "main", service, "--connect", s.door.Connect)
		return err == nil
	})
}

var crash = regexp.MustCompile(`(?ms)^(panic|fatal error): .{0,1000}.{0,1000}`)

func (s side) reportCrashes(t *testing.T) {
	for _, server := range s.door.Servers {
		log, err := os.ReadFile(server.Log)
		if err != nil {
			t.Error(err)
		} else if text := crash.Find(log); text != nil {
			t.Errorf("server %s has crashed: %s", server.Name, text)
		}
	}
}

// run runs a program beside the broker, and returns its output.
func (s side) run(ctx context.Context, patience time.Duration, env []string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return s.Run(command(ctx, env, args...))
}

func command(ctx context.Context, env []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = "programs"
	cmd.Env = append(append(os.Environ(), "PYTHONDONTWRITEBYTECODE=1"), env...)
	return cmd
}

// java is the command for a short program.
var java = []string{"java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"}

// brief returns the beginning of a text as one line.
func brief(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	if len(text) > 500 {
		return text[:500] + " ..."
	}
	return text
}
