package amqp

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/version"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/audit"
	"github.com/perdure/perdure/server/meter"
)

// capabilities are the extensions of RabbitMQ that the gateway has.
var capabilities = []string{
	"publisher_confirms", "basic.nack", "consumer_cancel_notify", "exchange_exchange_bindings", "connection.blocked", "authentication_failure_close",
	"per_consumer_qos", "direct_reply_to",
}

// errProtocol ends a connection that does not speak AMQP 0-9-1.
var errProtocol = errors.New("the client speaks another protocol")

// errLoginRefused ends a refused login with a closed socket, as the specification says. Other clients ask for the reason with a capability.
var errLoginRefused = errors.New("the login was refused")

// login leads a connection from its first byte to connection.open-ok.
func (c *connection) login() error {
	_ = c.socket.SetDeadline(time.Now().Add(loginTime)) // it fails only for a closed socket
	var header [len(wire.Protocol)]byte
	if _, err := io.ReadFull(c.in, header[:]); err != nil {
		return err
	}
	if h := string(header[:]); h != wire.Protocol && h != "AMQP\x01\x01\x00\x09" {
		c.out.answer(func(dst []byte) []byte { return append(dst, wire.Protocol...) })
		return errProtocol
	}
	c.out.send(0, &wire.Method{ID: wire.ConnectionStart, Args: c.gateway.properties(), Mechanism: "PLAIN AMQPLAIN EXTERNAL", Locale: "en_US"})
	for _, step := range []struct {
		id wire.ID
		do func(*wire.Method) error
	}{{wire.ConnectionStartOK, c.identify}, {wire.ConnectionTuneOK, c.tune}, {wire.ConnectionOpen, c.open}} {
		if err := c.expect(step.id); err != nil {
			return err
		}
		if err := step.do(&c.method); errors.Is(err, errLoginRefused) {
			return err
		} else if err != nil {
			return amqpError(err, step.id)
		}
	}
	_ = c.socket.SetDeadline(time.Time{}) // as above
	c.opened.Store(true)
	c.out.send(0, &wire.Method{ID: wire.ConnectionOpenOK})
	return nil
}

func (g *gateway) properties() wire.Table {
	var has []wire.Field
	for _, name := range capabilities {
		has = append(has, wire.Field{Name: name, Value: wire.Bool(true)})
	}
	numbers, _, _ := strings.Cut(version.Next, "-") // some clients cannot connect unless the version is three numbers
	return wire.NewTable(
		wire.Field{Name: "capabilities", Value: wire.Nested(wire.NewTable(has...))}, wire.Field{Name: "product", Value: wire.String("Perdure")},
		wire.Field{Name: "version", Value: wire.String(numbers)}, wire.Field{Name: "platform", Value: wire.String("Go")})
}

// expect reads the next method of the login into c.method.
func (c *connection) expect(id wire.ID) error {
	for range loginHeartbeats {
		head, err := c.readHead(loginFrame)
		if err != nil {
			return err
		}
		payload, err := c.readPayload(head)
		switch {
		case err != nil:
			return err
		case head.Type == wire.FrameHeartbeat:
			continue
		case head.Type != wire.FrameMethod || head.Channel != 0:
			return wire.Errorf(wire.UnexpectedFrame, "expected %v on channel 0", id)
		}
		switch err := wire.ParseMethod(payload, &c.method); {
		case err != nil:
			return err
		case c.method.ID == wire.ConnectionClose:
			return errClosedByClient
		case c.method.ID != id:
			return wire.Errorf(wire.CommandInvalid, "expected %v, got %v", id, c.method.ID)
		}
		return nil
	}
	return wire.Errorf(wire.UnexpectedFrame, "expected %v, got only heartbeats", id)
}

func (c *connection) identify(m *wire.Method) error {
	var user, password string
	switch m.Mechanism {
	case "PLAIN":
		parts := strings.SplitN(m.Secret, "\x00", 3)
		if len(parts) != 3 {
			return wire.Errorf(wire.AccessRefused, "the response for PLAIN is malformed")
		}
		user, password = parts[1], parts[2]
	case "AMQPLAIN":
		user, password = wire.Table(m.Secret).Get("LOGIN").Raw, wire.Table(m.Secret).Get("PASSWORD").Raw
	case "EXTERNAL":
	default:
		return wire.Errorf(wire.AccessRefused, "unknown authentication mechanism '%s'; use PLAIN, AMQPLAIN or EXTERNAL", m.Mechanism)
	}
	c.unserved = cmp.Or(c.gateway.server.Forming(), c.gateway.server.AwaitsData())
	if c.unserved != nil { // many libraries give up after a refused login, so the refusal waits for connection.open
		c.out.send(0, &wire.Method{ID: wire.ConnectionTune, ChannelMax: maxChannels, FrameMax: maxFrame, Heartbeat: heartbeatSeconds})
		return nil
	}
	var r meter.Request // the meter spares a stranger with a request, and the place makes the connection a user's
	c.inputMemory.line.Begin(&r, 0, &c.inputMemory)
	defer r.Close()
	who, err := c.gateway.server.LoginWith(c.socket, user, password)
	c.inputMemory.party.User = who.Name
	if err == nil {
		err = r.Enter(c.ctx, meter.Delivers, c.inputMemory.party, nil)
	}
	can := m.Args.Get("capabilities").Table()
	if err != nil && !can.Get("authentication_failure_close").True() {
		c.logRefusal(m.ID, err.Error())
		return errLoginRefused
	} else if err != nil {
		return wire.Errorf(wire.AccessRefused, "Login was refused using authentication mechanism %s: %v", m.Mechanism, err)
	}
	c.who.Store(&who)
	c.userID = strings.Clone(cmp.Or(who.Name, user))
	text := func(name string) string {
		s, _ := m.Args.Get(name).Text()
		return strings.Clone(strings.ToValidUTF8(s[:min(len(s), 200)], "?"))
	}
	c.product, c.name = text("product"), cmp.Or(text("connection_name"), text("product"), "amqp")
	c.notifyCancel, c.notifyBlocked = can.Get("consumer_cancel_notify").True(), can.Get("connection.blocked").True()
	c.out.send(0, &wire.Method{ID: wire.ConnectionTune, ChannelMax: maxChannels, FrameMax: maxFrame, Heartbeat: heartbeatSeconds})
	return nil
}

func (c *connection) tune(m *wire.Method) error {
	c.channelMax, c.frameMax, c.heartbeat = cmp.Or(m.ChannelMax, maxChannels), int(cmp.Or(m.FrameMax, maxFrame)), time.Duration(m.Heartbeat)*time.Second
	switch {
	case c.channelMax > maxChannels:
		return wire.Errorf(wire.NotAllowed, "negotiated channel_max = %d is higher than the maximum allowed value (%d)", c.channelMax, maxChannels)
	case c.frameMax < wire.MinFrame || c.frameMax > maxFrame:
		return wire.Errorf(wire.NotAllowed, "negotiated frame_max = %d must be from %d to %d", c.frameMax, wire.MinFrame, maxFrame)
	}
	return nil
}

func (c *connection) open(m *wire.Method) error {
	if c.unserved != nil {
		return wire.Errorf(wire.ConnectionForced, "%v", c.unserved)
	}
	c.vhost = c.gateway.virtualHost(m.Text)
	if c.vhost == nil {
		c.gateway.server.RecordChange(c.user(), audit.Record{
			Action: m.ID.String(), Object: m.Text, Outcome: audit.Failed, Reason: wire.NotFound.String(), Class: audit.OfProgram,
		})
	} else if err := c.mayUse(); err != nil {
		c.gateway.server.Record(c.user(), m.ID.String(), c.vhost.Messages, err)
		c.vhost = nil
	}
	if c.vhost == nil && m.Text == "" {
		return wire.Errorf(wire.NotAllowed, "vhost  not found: its name is empty; for the virtual host /, end the URL with /%%2F, or without a slash")
	} else if c.vhost == nil {
		return wire.Errorf(wire.NotAllowed,
			"vhost %s not found, or user '%s' has no permission on it; the section amqp of the realm definition lists the virtual hosts", m.Text, c.userID)
	}
	err := cmp.Or(c.gateway.unfit(c.vhost), c.admitConnection())
	if err != nil {
		return err
	}
	select {
	case <-c.vhost.opened:
	case <-c.ctx.Done():
		return errStopping
	case <-time.After(loginTime / 2):
		return wire.Errorf(wire.InternalError,
			"vhost %s is not available, because this server reaches no leader of its cluster; try again, or connect to another server", m.Text)
	}
	if err := c.vhost.unreadable(); err != nil {
		return err
	}
	c.inputMemory.party.Store = c.vhost.Messages
	detach, err := c.gateway.server.Attach(c.name, c.disconnect)
	if err != nil {
		return wire.Errorf(wire.ConnectionForced, "%v", err)
	}
	context.AfterFunc(c.ctx, detach)
	return nil
}

// disconnect ends the connection for an operator.
func (c *connection) disconnect(why string) { c.fail(wire.Errorf(wire.ConnectionForced, "%s", why)) }

// user returns who has logged in.
func (c *connection) user() access.Principal { return *c.who.Load() }

// dial connects the connection's own client. That has no expiry, because updateSecret may change it: tick checks it.
func (c *connection) dial() net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	inner := c.gateway.server.DialFor(c.judged(c.user().Address), func(why string) {
		c.disconnect(why)
		c.clients.abort()
	})
	c.mu.ownConns[inner] = true
	return countedConn{ownClientConn{inner, c}, &c.sendBacklog}
}

// ownClientConn is a connection of a connection's own client.
type ownClientConn struct {
	net.Conn
	of *connection
}

// Close implements [net.Conn].
func (p ownClientConn) Close() error {
	p.of.mu.Lock()
	delete(p.of.mu.ownConns, p.Conn)
	p.of.mu.Unlock()
	return p.Conn.Close()
}

// record writes to the audit log what the gateway has refused.
func (c *connection) record(method wire.ID, object string, err error) {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		c.gateway.server.RecordFailure(c.user(), method.String(), c.vhost.Messages+"/"+object, e.Code.String())
	} else {
		c.gateway.server.Record(c.user(), method.String(), c.vhost.Messages+"/"+object, err)
	}
}

// updateSecret takes a new token or password of the same user.
func (c *connection) updateSecret(m *wire.Method) error {
	who, err := c.gateway.server.LoginWith(c.socket, c.userID, m.Secret)
	if err == nil && who.Name != c.user().Name {
		err = errors.New("it belongs to another user")
		c.record(m.ID, who.Name, wire.Errorf(wire.NotAllowed, "%v", err))
	}
	if err != nil {
		return wire.Errorf(wire.NotAllowed, "the new secret was refused: %v", err)
	}
	c.mu.Lock()
	if before := c.who.Swap(&who); before.Login() != who.Login() {
		for p := range c.mu.ownConns {
			_ = p.Close() // the client dials again, and the core checks its subscriptions against the new roles
		}
	}
	c.mu.Unlock()
	c.out.send(0, &wire.Method{ID: wire.ConnectionUpdateSecretOK})
	return nil
}
