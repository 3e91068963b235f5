package chaos

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/integration/internal/disaster"
)

var drillsFlag = flag.Uint64("drills", 0, "how many seeds of TestDisasters run; without it, that test does nothing")

// TestDisasters runs one drill for each seed. Half of the seeds take the way back with site lost and store import, as all do with -program.
func TestDisasters(t *testing.T) {
	if *drillsFlag == 0 {
		//lint:ignore house the run is too long for go test ./...
		t.Skip("needs -drills; see make disasters")
	}
	states := disaster.States
	if *programFlag != "" { // its disks cannot be full
		states = states[:len(states)-1]
	}
	command := commandProgram(t)
	for seed := *seedFlag; seed < *seedFlag+*drillsFlag; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l, states := disaster.Draw(seed, states)
			m := &machines{command: command, dir: t.TempDir(), imports: (seed/8+seed)%2 == 1 || *programFlag != ""}
			m.fleet, _ = harness.NewDisturbed(t, l.Founders())
			m.fleet.Tolerate("may have forgotten", "no space left on device")
			for _, name := range l.Servers()[l.Founders():] {
				m.fleet.Add(name)
			}
			for _, n := range m.fleet.Nodes {
				n.Program = *programFlag
			}
			m.fleet.ServeAMQP()
			disaster.Run(t, m, l, seed, states)
		})
	}
}

// machines are the processes of a drill.
type machines struct {
	fleet        *harness.Fleet
	command, dir string
	imports      bool
}

func (m *machines) Start(server string)           { m.fleet.Node(server).Start() }
func (m *machines) Data(server string) string     { return m.fleet.Node(server).Data }
func (m *machines) Fill(server string, full bool) { m.fleet.Node(server).FillDisk(full) }

func (m *machines) Kill(servers ...string) {
	for _, name := range servers {
		m.fleet.Node(name).Pause()
	}
	for _, name := range servers {
		m.fleet.Node(name).Kill()
	}
}

func (m *machines) Connect(ctx context.Context, servers []string) (*client.Client, error) {
	var addresses []string
	for _, name := range servers {
		addresses = append(addresses, m.fleet.Node(name).Client)
	}
	return client.Connect(ctx, strings.Join(addresses, ","))
}

func (m *machines) WayBack(ctx context.Context, _ *admin.Client, cluster string, stores []string) error {
	if !m.imports {
		return failure(m.perdure(ctx, "cluster", "recover", cluster, "--yes"))
	}
	for _, store := range stores {
		lines, err := m.perdure(ctx, "site", "lost", cluster, "--store", store)
		if err != nil {
			return err
		}
		if len(lines) == 0 {
			continue
		}
		file, err := os.MkdirTemp(m.dir, "")
		if err != nil {
			return err
		}
		file = filepath.Join(file, "lost.jsonl")
		if err := os.WriteFile(file, lines, 0o600); err != nil {
			return err
		}
		if _, err := m.perdure(ctx, "store", "import", store, file); err != nil {
			return err
		}
	}
	return nil
}

func (m *machines) onChannel(server string, do func(*amqp.Channel) error) error {
	conn, err := amqp.Dial(m.fleet.Node(server).AMQPURL())
	if err != nil {
		return err
	}
	end := func() { _ = conn.CloseDeadline(time.Now().Add(5 * time.Second)) } // do has all outcomes
	defer end()
	defer time.AfterFunc(time.Minute, end).Stop()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	return do(ch)
}

func (m *machines) Declare(server, queue string, limit int, fanned bool) error {
	return m.onChannel(server, func(ch *amqp.Channel) error {
		args := amqp.Table{}
		if limit > 0 {
			args["x-max-length"] = limit
		}
		if _, err := ch.QueueDeclare(queue, true, false, false, false, args); err != nil || !fanned {
			return err
		}
		return ch.QueueBind(queue, "", "amq.fanout", false, nil)
	})
}

func (m *machines) Publish(ctx context.Context, server, queue, body string, ttl time.Duration) error {
	return m.onChannel(server, func(ch *amqp.Channel) error {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		p := amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent, Expiration: fmt.Sprint(ttl.Milliseconds())}
		sent, err := ch.PublishWithDeferredConfirmWithContext(ctx, map[string]string{"": "amq.fanout"}[queue], queue, false, false, p)
		if err != nil {
			return err
		}
		if ok, err := sent.WaitContext(ctx); !ok {
			return errors.Join(errors.New("the message is not confirmed"), err)
		}
		return nil
	})
}

// perdure runs a command, and returns its standard output.
func (m *machines) perdure(ctx context.Context, args ...string) ([]byte, error) {
	var problems bytes.Buffer
	cmd := exec.CommandContext(ctx, m.command, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(kv string) bool { return strings.HasPrefix(kv, "PERDURE_") })
	cmd.Env, cmd.Stderr = append(cmd.Env, "PERDURE_CONNECT="+m.fleet.Connect(), "PERDURE_CONTEXT=none", "XDG_CONFIG_HOME="+m.dir), &problems
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("perdure %s: %w\n%s", strings.Join(args, " "), err, &problems)
	}
	return out, err
}
