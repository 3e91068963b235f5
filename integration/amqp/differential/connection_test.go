//go:build amqp && linux

package differential

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"time"
)

const (
	frameMax = 8192 // the least that RabbitMQ accepts, so that small bodies already need several frames
	silence  = 15 * time.Second
)

// An answer is a method from a broker, or the state of a queue.
type answer struct {
	channel int // 0 for a connection or a queue
	name    string
	fields  map[string]string
	chosen  bool // the broker could have given this delivery to another consumer
}

func (a answer) number(name string) int { n, _ := strconv.Atoi(a.fields[name]); return n }

func (a answer) String() string {
	s := a.name
	if a.channel != 0 {
		s = fmt.Sprint(a.channel, " ", s)
	}
	for _, name := range sorted(a.fields) {
		s += " " + name + "=" + a.fields[name]
	}
	return s
}

// A connection reads only while its owner waits for an answer.
type connection struct {
	socket  net.Conn
	in      *bufio.Reader
	out     encoder
	abridge func(string) string
}

// dial logs in. The options may have a product, a password and a frame-max.
func dial(address string, options table, n *names) (*connection, error) {
	socket, err := net.DialTimeout("tcp", address, silence)
	if err != nil {
		return nil, err
	}
	c := &connection{socket, bufio.NewReader(socket), encoder{[]byte("AMQP\x00\x00\x09\x01"), n.expand}, n.abridge}
	expect := func(name string) {
		var a answer
		if err == nil {
			a, err = c.read()
		}
		if err == nil && a.name != name {
			err = fmt.Errorf("got %v, want %s", a, name)
		}
	}
	expect("connection.start")
	c.out.method(0, "connection.start-ok", table{
		"mechanism": "PLAIN", "response": "\x00guest\x00" + cmp.Or(text(options, "password"), "guest"), "locale": "en_US",
		"properties": table{"product": text(options, "product"), "capabilities": table{"consumer_cancel_notify": true, "authentication_failure_close": true}},
	})
	expect("connection.tune")
	c.out.method(0, "connection.tune-ok", table{"channel-max": 2047, "frame-max": cmp.Or(number(options, "frame-max"), frameMax)})
	c.out.method(0, "connection.open", table{"virtual-host": "/"})
	expect("connection.open-ok")
	if err != nil {
		_ = socket.Close()
		return nil, err
	}
	return c, nil
}

func (c *connection) flush() error {
	if len(c.out.out) == 0 {
		return nil
	}
	_, err := c.socket.Write(c.out.out)
	c.out.out = c.out.out[:0]
	return err
}

func (c *connection) frame(kind byte) (channel int, d *decoder, err error) {
	var head [7]byte
	if _, err := io.ReadFull(c.in, head[:]); err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(head[3:])
	if head[0] != kind || size > frameMax-8 {
		return 0, nil, fmt.Errorf("a frame of type %d with %d bytes, in place of one of type %d", head[0], size, kind)
	}
	payload := make([]byte, size+1)
	_, err = io.ReadFull(c.in, payload)
	if err == nil && payload[size] != 0xce {
		err = errors.New("a frame without its end")
	}
	return int(binary.BigEndian.Uint16(head[1:])), &decoder{in: payload[:size], abridge: c.abridge}, err
}

// read sends what is waiting, and returns the next method with its content.
func (c *connection) read() (a answer, err error) {
	_ = c.socket.SetDeadline(time.Now().Add(silence)) // the read reports a closed socket
	_ = c.flush()                                     // the broker may have sent its reason before it closed the socket
	channel, d, err := c.frame(1)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return a, errors.New("no answer")
	} else if err != nil {
		return a, err
	}
	id := [2]int{d.integer(2), d.integer(2)}
	a = answer{channel: channel, name: methodNames[id], fields: map[string]string{}}
	d.fields(layouts[a.name].fields, a.fields)
	if a.name == "" || d.bad {
		return a, fmt.Errorf("the method %v is unknown or malformed", id)
	}
	if a.name == "basic.deliver" || a.name == "basic.get-ok" || a.name == "basic.return" {
		err = c.content(a.fields)
	}
	return a, err
}

func (c *connection) content(into map[string]string) error {
	_, d, err := c.frame(2)
	if err != nil {
		return err
	}
	d.take(4)
	size, flags := d.integer(8), d.integer(2)
	for i, field := range strings.Fields(properties) {
		if flags&(0x8000>>i) != 0 {
			d.fields(field, into)
		}
	}
	if d.bad || len(d.in) > 0 {
		return errors.New("malformed properties")
	}
	var body []byte
	for len(body) < size {
		if _, d, err = c.frame(3); err != nil {
			return err
		}
		body = append(body, d.in...)
	}
	if into["body"] = string(body); len(body) > 40 {
		into["body"] = fmt.Sprintf("%d-bytes-%x", len(body), crc32.ChecksumIEEE(body))
	}
	return nil
}

const replyQueue = "amq.rabbitmq.reply-to"

// names translates between the symbols of steps and the names at one broker.
type names struct {
	prefix    string
	generated map[string]string // by symbol
}

func (n *names) expand(s string) string {
	return cmp.Or(n.generated[s], strings.ReplaceAll(s, "$", n.prefix))
}

func (n *names) abridge(s string) string {
	for prefix, kind := range map[string]string{"amq.gen-": "%queue", "amq.ctag-": "%consumer", replyQueue + ".": "%reply"} {
		for i := 1; strings.HasPrefix(s, prefix); i++ {
			if symbol := fmt.Sprint(kind, i); cmp.Or(n.generated[symbol], s) == s {
				n.generated[symbol] = s
				return symbol
			}
		}
	}
	return strings.ReplaceAll(s, n.prefix, "$")
}
