//go:build s3

package buckets

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/integration/harness"
)

const (
	appPassword = "only-for-the-app"
	withBucket  = "AWS_ACCESS_KEY_ID=$KEY_ID AWS_SECRET_ACCESS_KEY=$SECRET AWS_ENDPOINT_URL=https://s3.example.com "
)

var serverNames = []string{"mq1", "mq2", "mq3"}

// TestProduction runs each command of docs/operate/machines.md on the machine of its prompt, and compares what it prints.
func TestProduction(t *testing.T) {
	if !isolated(t) {
		return
	}
	page, err := os.ReadFile("../../docs/operate/machines.md")
	check(t, err)
	var blocks []string
	for _, found := range regexp.MustCompile("(?s)```console\n(.*?)```").FindAllSubmatch(page, -1) {
		blocks = append(blocks, string(found[1]))
	}
	if len(blocks) != 7 {
		t.Fatalf("the page has %d blocks; follow each in this test", len(blocks))
	}
	write, server, balancer, finish, connect, renew, restore := blocks[0], blocks[1], blocks[2], blocks[3], blocks[4], blocks[5], blocks[6]
	for _, block := range []string{write + finish, server, balancer} {
		if len(prompt.FindAllString(block, -1)) > 3 {
			t.Errorf("the page promises three commands:\n%s", block)
		}
	}
	url := strings.Replace(string(regexp.MustCompile(`amqps://[^,]+`).Find(page)), "PASSWORD", appPassword, 1)

	m := newMachines(t)
	m.run(operator, "touch perdure_1_all.deb; echo "+appPassword+" >typed")
	m.follow(write)
	m.scriptsRefuseMistakes()
	m.startServers(server)
	m.follow(balancer)
	m.follow(strings.Replace(finish, "user create app", "user create app --new-password-file typed", 1))
	m.await(operator, withBucket+"perdure restore s3://backups/perdure --check") // the servers have made a backup
	m.follow(connect)
	m.portsAreSecured(url)
	m.run(operator, "sed s/4GiB/5GiB/ production/mq1/realm.yaml | perdure realm apply -") // the restore must replace the first definition

	m.follow(renew)
	m.run(operator, "cmp production/mq1/server.crt $MACHINES/mq1/etc/perdure/server.crt; scp -r production/mq2 mq1:")
	m.refuses("mq1", "sh mq2/install.sh", "does not name this server")
	m.refuses("mq1", "cp mq1/ca.crt mq1/peer-ca.crt; sh mq1/install.sh", "another CA")
	m.sickServerGetsNoClients(url)

	m.await(operator, withBucket+"perdure backup s3://backups/perdure") // in place of the next hour's
	for _, name := range serverNames {
		m.run(name, "kill -KILL $(cat /var/pid)")
		m.await(name, `test -z "$(ss -Hltn)"`)
		m.format(name)
	}
	m.startServers(server)
	m.follow(restore)
	m.run(operator, "perdure realm get | grep 5GiB")
	harness.Await(t, patience, "the queue is back", func(context.Context) error {
		return m.withChannel(url, func(ch *amqp.Channel) error {
			got, _, err := ch.Get("orders", true)
			if err == nil && string(got.Body) != "pizza" {
				return fmt.Errorf("the queue gives %q", got.Body)
			}
			return err
		})
	})
}

var prompt = regexp.MustCompile(`(?m)^(\w*)\$ (.*)\n`)

// follow runs the commands of a block. In the output of the page, three dots stand for any text.
func (m *machines) follow(block string) {
	m.Helper()
	block = strings.ReplaceAll(block, "\\\n", "")
	outputs := prompt.Split(block, -1)[1:]
	for i, step := range prompt.FindAllStringSubmatch(block, -1) {
		name, command := cmp.Or(step[1], operator), step[2]
		var got string
		if strings.HasPrefix(command, "perdure doctor") {
			got = m.await(name, command) // it also measures times, which a busy machine spoils
		} else {
			got = m.run(name, command)
		}
		m.Logf("%s%s", step[0], got)
		if !regexp.MustCompile(`(?s)^` + strings.ReplaceAll(regexp.QuoteMeta(outputs[i]), `\.\.\.`, ".*") + `$`).MatchString(got) {
			m.Errorf("the page shows instead:\n%s", outputs[i])
		}
	}
}

func (m *machines) startServers(block string) {
	m.Helper()
	for _, name := range serverNames {
		m.follow(strings.ReplaceAll(block, "mq1", name))
	}
	for _, name := range serverNames {
		m.run(operator, "perdure probe --wait "+name+":7402")
	}
}

// scriptsRefuseMistakes leaves the files of a failed attempt on mq1, so the page's steps must replace them.
func (m *machines) scriptsRefuseMistakes() {
	m.run(operator, "scp -r perdure_*.deb production/mq1 production/balancer mq1:")
	m.refuses("mq1", "apt install ./*.deb; sed -i s/"+secretKey+"/wrong/ mq1/server.env; sh mq1/install.sh", "backup_to")
	m.refuses("mq1", "apt install haproxy; echo 'frontend shop' >>/etc/haproxy/haproxy.cfg; sh balancer/install.sh", "serves something else")
	m.run("mq1", "test ! -e /var/pid; rm /etc/perdure/server.env")
}

func (m *machines) portsAreSecured(url string) {
	const curl = "curl -fsS --cacert production/ca.crt https://mq.example.com:"
	m.run(operator, "perdure user create admin --new-password-file typed")
	for _, path := range []string{"7403/v1/endpoints/default/messages", "15671/api/vhosts", "7402/api/v1/status"} {
		m.run(operator, curl+path+" -u admin:"+appPassword)
		m.refuses(operator, curl+path, "401")
	}
	m.refuses(operator, curl+"7402/api/v1/status -u app:"+appPassword, "403")
	if err := m.publish(strings.Replace(url, appPassword, "wrong-password", 1)); !errors.Is(err, amqp.ErrCredentials) {
		m.Errorf("a wrong password: %v", err)
	}
	audit := m.run(operator, "cat $MACHINES/mq?/var/lib/perdure/audit.log")
	if !strings.Contains(audit, `"refused"`) || strings.Contains(audit, addresses["mq"]+":") {
		m.Errorf("the audit logs must name the callers, and not the balancer:\n%s", audit)
	}
	if open := m.run("mq1", "find /etc/perdure mq1 -perm /o=rwx") + m.run(operator, "find production -perm /go=rwx"); open != "" {
		m.Errorf("other users can read:\n%s", open)
	}
}

// sickServerGetsNoClients cuts mq1 off from the other servers. The balancer still reaches it.
func (m *machines) sickServerGetsNoClients(url string) {
	routes := fmt.Sprintf("ip route $verb blackhole %s; ip route $verb blackhole %s", addresses["mq2"], addresses["mq3"])
	m.run("mq1", "verb=add; "+routes)
	m.await("mq", "grep 'Server amqp/mq1 is' /var/journal | tail -n 1 | grep DOWN")
	harness.Await(m.T, patience, "four connections in a row avoid mq1", func(context.Context) error {
		for range 4 {
			if err := m.publish(url); err != nil {
				return err
			}
		}
		return nil
	})
	m.run("mq1", "verb=delete; "+routes)
	m.await("mq", "grep 'Server amqp/mq1 is' /var/journal | tail -n 1 | grep UP")
}

// publish sends one confirmed message on a new connection.
func (m *machines) publish(url string) error {
	return m.withChannel(url, func(ch *amqp.Channel) error {
		if _, err := ch.QueueDeclare("orders", true, false, false, false, nil); err != nil {
			return err
		}
		if err := ch.Confirm(false); err != nil {
			return err
		}
		confirmation, err := ch.PublishWithDeferredConfirm("", "orders", true, false, amqp.Publishing{Body: []byte("pizza")})
		if err == nil && !confirmation.Wait() {
			return errors.New("the message was not confirmed")
		}
		return err
	})
}

// withChannel connects through the balancer, and verifies that the certificate has the name in the URL.
func (m *machines) withChannel(url string, use func(*amqp.Channel) error) error {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(m.run(operator, "cat production/ca.crt")))
	conn, err := amqp.DialConfig(url, amqp.Config{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		Dial: func(network, address string) (net.Conn, error) {
			return amqp.DefaultDial(patience)(network, strings.Replace(address, "mq.example.com", addresses["mq"], 1))
		},
	})
	if err != nil {
		return err
	}
	ch, err := conn.Channel()
	if err == nil {
		err = use(ch)
	}
	return errors.Join(err, conn.Close())
}
