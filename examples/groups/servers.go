package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/perdure/perdure/embedded"
	"github.com/perdure/perdure/server"
)

// serverVariable makes the process a server. It has the data directory.
const serverVariable = "GROUPS_EXAMPLE_DATA"

// serverProcess runs a server for the scenario. It prints its addresses for clients and peers, reads
// the list of all servers, and prints "ok" when it is ready. It ends with its standard input.
func serverProcess(ctx context.Context, data, name string) error {
	var addresses [3]string
	listeners := map[string]net.Listener{}
	for i := range addresses {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		addresses[i] = l.Addr().String()
		listeners[addresses[i]] = l
	}
	config := server.Config{Name: name, Data: data, ListenClient: addresses[0], ListenPeer: addresses[1], ListenOps: addresses[2]}
	fmt.Fprintln(os.Stdout, config.ListenClient, config.ListenPeer)
	if _, err := fmt.Fscanln(os.Stdin, &config.Core); err != nil {
		return err
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0) // the scenario has ended
	}()
	listen := func(address string) (net.Listener, error) {
		if l := listeners[address]; l != nil {
			return l, nil
		}
		return net.Listen("tcp", address)
	}
	return embedded.Run(ctx, config, embedded.Options{Listen: listen}, func(context.Context, *server.Server) { fmt.Fprintln(os.Stdout, "ok") })
}

// node is the process of a server.
type node struct {
	cmd *exec.Cmd
	in  io.Writer
	out *bufio.Reader
	log string // the name of its file
}

// startNode starts the process of a server. It is killed when ctx ends.
func startNode(ctx context.Context, dir, name string) (*node, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	n := &node{cmd: exec.CommandContext(ctx, self, name), log: filepath.Join(dir, name+".log")}
	log, err := os.Create(n.log)
	if err != nil {
		return nil, err
	}
	defer log.Close() // the process has its own
	n.cmd.Env, n.cmd.Stderr = append(os.Environ(), serverVariable+"="+filepath.Join(dir, name)), log
	if n.in, err = n.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := n.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	n.out = bufio.NewReader(out)
	return n, n.cmd.Start()
}

// read takes the words of the server's next line.
func (n *node) read(words ...any) error {
	if _, err := fmt.Fscanln(n.out, words...); err != nil {
		log, _ := os.ReadFile(n.log) // it only explains the error
		return fmt.Errorf("server %s has not started: %w; its log:\n%s", n.cmd.Args[1], err, log)
	}
	return nil
}

// startServers starts the servers, and waits until they are ready.
func (s *stage) startServers(dir string, names ...string) error {
	var clients, core []string
	for _, name := range names {
		n, err := startNode(s.ctx, dir, name)
		if err != nil {
			return err
		}
		s.servers[name] = n
		var forClients, forPeers string
		if err := n.read(&forClients, &forPeers); err != nil {
			return err
		}
		clients, core = append(clients, forClients), append(core, name+"="+forPeers)
	}
	s.addresses = strings.Join(clients, ",")
	for _, n := range s.servers {
		if _, err := fmt.Fprintln(n.in, strings.Join(core, ",")); err != nil {
			return err
		}
	}
	for _, n := range s.servers {
		if err := n.read(new(string)); err != nil {
			return err
		}
	}
	return nil
}
