package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/limit/child"
	"github.com/perdure/perdure/bench/limit/ratio"
	"github.com/perdure/perdure/internal/fleet"
)

const (
	// rabbitProgram is the script that starts a node. rabbitmqctl is in the same folder.
	rabbitProgram  = "rabbitmq-server"
	rabbitPatience = 3 * time.Minute
)

// rabbitPeer runs loads on the quorum queues of an installed RabbitMQ. They sync
// before they confirm. Its nodes run until close, and each run has queues of its own.
type rabbitPeer struct {
	scripts string // the folder of rabbitProgram
	current *rabbitCluster
}

// findRabbit returns the peer if its program is installed.
func findRabbit(program string) (*rabbitPeer, error) {
	path, err := exec.LookPath(program)
	if err == nil {
		path, err = filepath.Abs(path)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; install RabbitMQ, or give the path of its %s with --rabbitmq", err, rabbitProgram)
	}
	return &rabbitPeer{scripts: filepath.Dir(path)}, nil
}

func (*rabbitPeer) name() string { return rabbitName }

func (p *rabbitPeer) close() {
	if p.current != nil {
		p.current.stop()
		p.current = nil
	}
}

func (p *rabbitPeer) paths(l load) []ratio.Path {
	return []ratio.Path{{Name: "quorum queues", Run: func(ctx context.Context) (ratio.Figures, error) { return p.run(ctx, l) }}}
}

func (p *rabbitPeer) run(ctx context.Context, l load) (ratio.Figures, error) {
	if p.current == nil {
		c, err := startRabbit(ctx, p.scripts, l.Distance())
		if err != nil {
			return nil, err
		}
		p.current = c
	}
	f, err := p.current.driver().run(ctx, l)
	if err != nil {
		p.close() // the next run starts new nodes
		return nil, fmt.Errorf("rabbitmq: %w", err)
	}
	return f, nil
}

// rabbitCluster is three running nodes: r1, r2 and r3.
type rabbitCluster struct {
	scripts, dir string
	ports        []int // of the nodes for clients, then of the nodes for each other, then of rabbitmqctl
	mapper       *portMapper
	nodes        []*child.Child
}

// rabbitConfig lets the nodes form a cluster. Three of them share the machine's memory.
const rabbitConfig = `cluster_formation.peer_discovery_backend = classic_config
cluster_formation.classic_config.nodes.1 = r1@localhost
cluster_formation.classic_config.nodes.2 = r2@localhost
cluster_formation.classic_config.nodes.3 = r3@localhost
cluster_formation.discovery_retry_limit = 150
distribution.listener.interface = 127.0.0.1
vm_memory_high_watermark.relative = 0.25
log.console = true
log.console.level = warning
log.file = false
`

// startRabbit starts three nodes, and waits until they are one cluster.
func startRabbit(ctx context.Context, scripts string, roundTrip time.Duration) (c *rabbitCluster, err error) {
	c = &rabbitCluster{scripts: scripts}
	defer func() {
		if err != nil {
			err = fmt.Errorf("start RabbitMQ: %w; its log ends with: %s", err, lastWords(c.log(0)))
			c.stop()
		}
	}()
	if c.ports, err = fleet.FreePorts(3); err != nil {
		return c, err
	}
	if c.dir, err = os.MkdirTemp("", "perdure-peers-rabbitmq-"); err != nil {
		return c, err
	}
	for name, text := range map[string]string{".erlang.cookie": rand.Text(), "rabbitmq.conf": rabbitConfig, "plugins": "[].\n"} {
		if err := os.WriteFile(filepath.Join(c.dir, name), []byte(text), 0o400); err != nil {
			return c, err
		}
	}
	if c.mapper, err = startPortMapper(roundTrip); err != nil {
		return c, err
	}
	for i := range 3 {
		if err := c.start(i); err != nil {
			return c, err
		}
	}
	return c, c.ready(ctx)
}

// command returns a command of node i. It listens only on loopback, and reads no configuration
// of the machine.
func (c *rabbitCluster) command(ctx context.Context, i int, script string, args ...string) *exec.Cmd {
	in := func(name string) string { return filepath.Join(c.dir, name) }
	cmd := exec.CommandContext(ctx, filepath.Join(c.scripts, script), args...)
	cmd.Dir = c.dir
	cmd.Env = []string{
		"PATH=" + c.scripts + string(os.PathListSeparator) + os.Getenv("PATH"), "HOME=" + c.dir, "LANG=C.UTF-8",
		fmt.Sprint("ERL_EPMD_PORT=", c.mapper.port()), "ERL_EPMD_ADDRESS=127.0.0.1",
		"ERL_AFLAGS=-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
		fmt.Sprintf("RABBITMQ_NODENAME=r%d@localhost", i+1), "RABBITMQ_NODE_IP_ADDRESS=127.0.0.1",
		fmt.Sprint("RABBITMQ_NODE_PORT=", c.ports[i]), fmt.Sprint("RABBITMQ_DIST_PORT=", c.ports[3+i]),
		fmt.Sprint("RABBITMQ_CTL_DIST_PORT_MIN=", c.ports[6]), fmt.Sprint("RABBITMQ_CTL_DIST_PORT_MAX=", c.ports[6]),
		"RABBITMQ_MNESIA_BASE=" + in("data"), "RABBITMQ_LOG_BASE=" + in("log"), "RABBITMQ_ENABLED_PLUGINS_FILE=" + in("plugins"),
		"RABBITMQ_CONFIG_FILE=" + in("rabbitmq.conf"), "RABBITMQ_CONFIG_FILES=" + in("none"),
		"RABBITMQ_ADVANCED_CONFIG_FILE=" + in("none.config"), "RABBITMQ_CONF_ENV_FILE=" + in("none"),
		// With input allowed, the script replaces itself with the node. So the child is the node.
		"RABBITMQ_ALLOW_INPUT=true", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-noinput",
	}
	return cmd
}

func (c *rabbitCluster) start(i int) error {
	log, err := os.Create(c.log(i))
	if err != nil {
		return err
	}
	defer log.Close() // the node has a descriptor of its own
	cmd := c.command(context.Background(), i, rabbitProgram)
	cmd.Stdout, cmd.Stderr = log, log
	node, err := child.StartCommand(cmd)
	if err != nil {
		return err
	}
	c.nodes = append(c.nodes, node)
	return nil
}

func (c *rabbitCluster) log(i int) string { return filepath.Join(c.dir, fmt.Sprintf("r%d.log", i+1)) }

func (c *rabbitCluster) address(i int) string { return fmt.Sprint("127.0.0.1:", c.ports[i]) }

func (c *rabbitCluster) driver() amqpDriver {
	d := amqpDriver{usage: func() (bench.Usage, error) { return bench.ProcessUsage(child.PIDs(c.nodes)...) }}
	for i := range c.nodes {
		d.leaders = append(d.leaders, c.address(i))
	}
	d.servers = d.leaders
	return d
}

// ready waits until all nodes accept clients and know each other. In a smaller cluster, a queue
// would silently get fewer members.
func (c *rabbitCluster) ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, rabbitPatience, fmt.Errorf("waited %v", rabbitPatience))
	defer cancel()
	for i := 0; i < len(c.nodes); {
		conn, err := dialAMQP(c.address(i))
		if err == nil {
			_ = conn.Close()
			i++
		} else if why := wait(ctx, 200*time.Millisecond); why != nil {
			return errors.Join(why, err)
		}
	}
	if out, err := c.command(ctx, 0, "rabbitmqctl", "await_online_nodes", "3").CombinedOutput(); err != nil {
		return fmt.Errorf("the nodes are not one cluster: %w: %s", err, strings.TrimSpace(string(out)))
	}
	return nil
}

// stop kills the nodes and removes their files.
func (c *rabbitCluster) stop() {
	for _, n := range c.nodes {
		n.Stop()
	}
	if c.mapper != nil {
		c.mapper.close()
	}
	if c.dir != "" {
		_ = os.RemoveAll(c.dir)
	}
}
