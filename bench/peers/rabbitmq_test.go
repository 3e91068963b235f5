package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Without RabbitMQ, the whole table says that it skips the peer, and a run that needs it fails.
func TestWithoutRabbitMQ(t *testing.T) {
	missing := filepath.Join(t.TempDir(), rabbitProgram)
	for _, tc := range []struct {
		only       string
		says, fail bool
	}{{"", true, false}, {"everyday", true, false}, {"nats", false, false}, {"publish", false, false}, {"amqp", true, false}, {"rabbitmq/16x16", false, true}} {
		var told bytes.Buffer
		o, err := parse([]string{"--rabbitmq", missing, "--only", tc.only}, &told)
		if err != nil {
			t.Fatal(err)
		}
		peers, err := o.peers()
		if (err != nil) != tc.fail || err == nil && len(peers) != 2 || strings.Contains(told.String(), "skipping rabbitmq") != tc.says {
			t.Errorf("--only %q: %d peers, %v, and it says %q", tc.only, len(peers), err, &told)
		}
	}
}

// The port that the mapper tells leads to the node, but it is not the node's own.
func TestPortMapper(t *testing.T) {
	m, err := startPortMapper(time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer m.close()
	ask := func(request []byte, n int) []byte {
		t.Helper()
		conn, err := net.Dial("tcp", m.listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		answer := make([]byte, n)
		if _, err = conn.Write(append([]byte{0, byte(len(request))}, request...)); err == nil {
			_, err = io.ReadFull(conn, answer)
		}
		if err != nil {
			t.Fatal(err)
		}
		return answer
	}
	node, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	own, rest := uint16(node.Addr().(*net.TCPAddr).Port), []byte("M\x00\x00\x06\x00\x06\x00\x02r1\x00\x00")
	if got := ask([]byte("zr1"), 2); got[1] == 0 {
		t.Errorf("a node is known before it registers: %v", got)
	}
	ask(append(binary.BigEndian.AppendUint16([]byte{askRegister}, own), rest...), 6)
	got := ask([]byte("zr1"), 4+len(rest))
	told := binary.BigEndian.Uint16(got[2:])
	if got[1] != 0 || told == own || !bytes.Equal(got[4:], rest) {
		t.Fatalf("the node at port %d is told as %v", own, got)
	}
	conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", told))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	arrived, err := node.Accept()
	if err != nil {
		t.Fatal(err)
	}
	_ = arrived.Close()
}
