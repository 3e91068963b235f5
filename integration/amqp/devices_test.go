//go:build amqp && linux

package amqp

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// A device speaks MQTT with a small RabbitMQ, which the shovels of docs/rabbitmq/moving.md join to Perdure. Its readings outlast an outage of Perdure.
func TestDevices(t *testing.T) {
	if len(sides(t)) < 2 {
		t.Log("NOT RUN: it needs both brokers")
		return
	}
	m := newMigration(t)
	m.startPerdure()
	m.write("definitions.json", `{"vhosts": [{"name": "/"}], "queues": [{"vhost": "/", "name": "readings"}, {"vhost": "/", "name": "commands"}]}`)
	m.perdure("amqp", "import", "definitions.json", "--users", "--yes")
	m.addMover()
	m.perdure("user", "create", "mover", "--new-password-file", "mover.password")
	m.write("devices.json", m.block(`{"queues"`))
	m.follow(m.block("rabbitmq-plugins enable rabbitmq_mqtt"))
	m.server.Await(t, "both shovels run", func() bool {
		return strings.Count(m.tool("rabbitmqctl", "shovel_status", "--formatter", "json"), `"running"`) == 2
	})

	conn, err := m.connect(tenant{user: "mover", password: moverPassword, path: "%2F"}, programHost, newHost)
	m.check(err)
	program, err := conn.Channel()
	m.check(err)
	socket, err := m.network.Dial(m.ctx, oldHost+":1883")
	m.check(err)
	defer socket.Close()
	d := device{m, socket}
	d.ask(0x10, mqttText("MQTT")+"\x04\xc2\x00\x00"+mqttText("lamp")+mqttText("guest")+mqttText("guest")) // connect
	d.ask(0x82, "\x00\x01"+mqttText("commands")+"\x00")                                                   // subscribe
	m.check(program.Publish("", "commands", false, false, rabbit.Publishing{Body: []byte("switch on")}))
	if got := d.read(); !bytes.HasSuffix(got, []byte("switch on")) {
		t.Errorf("the device gets %q", got)
	}

	m.perdure("cluster", "suspend", "main")
	d.ask(0x32, mqttText("readings/lamp")+"\x00\x02"+"21 degrees") // publish, with an acknowledgement
	m.perdure("cluster", "resume", "main")
	readings, err := program.Consume("readings", "", true, false, false, false, nil)
	m.check(err)
	if got := <-readings; string(got.Body) != "21 degrees" {
		t.Errorf("the program gets %q", got.Body)
	}
}

// device speaks as much of MQTT 3.1.1 as the test needs. Its packets have fewer than 128 bytes.
type device struct {
	m      *migration
	socket net.Conn
}

func mqttText(s string) string { return string([]byte{0, byte(len(s))}) + s }

// ask sends a packet, and waits for the answer.
func (d device) ask(kind byte, rest string) {
	_, err := d.socket.Write(append([]byte{kind, byte(len(rest))}, rest...))
	d.m.check(err)
	d.read()
}

func (d device) read() []byte {
	deadline, _ := d.m.ctx.Deadline()
	d.m.check(d.socket.SetDeadline(deadline))
	var head [2]byte
	_, err := io.ReadFull(d.socket, head[:])
	d.m.check(err)
	rest := make([]byte, head[1])
	_, err = io.ReadFull(d.socket, rest)
	d.m.check(err)
	return rest
}
