//go:build amqp && linux

package amqp

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// provisionLines must print the same on both sides. The test repeats each declaration.
const provisionLines = `declare vhost name=billing
declare user name=clerk password=ledger-2026 tags=management
declare permission vhost=billing user=clerk configure=^bills write=^bills read=.*
list users name tags
list permissions
declare user name=clerk password=ledger-2027 tags=monitoring,own
declare permission vhost=billing user=clerk configure=^$ write=^(bills|amq\.default)$ read=^bills
-u clerk -p ledger-2027 list vhosts name
list users name tags
list permissions
delete permission vhost=billing user=clerk
list permissions
delete user name=clerk
delete vhost name=billing
list users name tags
list vhosts name
list permissions`

// TestProvisioning manages users, permissions and virtual hosts with rabbitmqadmin.
func TestProvisioning(t *testing.T) {
	if len(sides(t)) < 2 {
		t.Log("NOT RUN: it needs both brokers")
		return
	}
	theirs, ours := openProvisioned(t, rabbitmq), openProvisioned(t, door)
	password := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(password, []byte("guest"), 0o600))
	history := func() string {
		return ours.operate(t, "realm", "history", "-o", "json", "--user", "guest", "--password-file", password)
	}
	for line := range strings.Lines(provisionLines) {
		want, got := sortedLines(theirs.rabbitmqadmin(t, line)), sortedLines(ours.rabbitmqadmin(t, line))
		if got != want {
			t.Errorf("rabbitmqadmin %s\nRabbitMQ:\n%s\nthe door:\n%s", line, want, got)
		}
		if strings.HasPrefix(line, "declare") {
			before := history()
			ours.rabbitmqadmin(t, line)
			if history() != before {
				t.Errorf("the repeat of rabbitmqadmin %s has changed the realm", line)
			}
		}
	}
}

func sortedLines(text string) string {
	return strings.Join(slices.Sorted(strings.Lines(text)), "")
}

// playbook brings a topology into the state of its variables. Ansible cannot change a queue or an exchange, so a change moves a binding to another queue.
const playbook = `- hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - community.rabbitmq.rabbitmq_exchange: {name: shop, type: topic, login_host: 127.0.0.1}
      when: state == 'present'
    - community.rabbitmq.rabbitmq_queue: {name: '{{ queue }}', message_ttl: 60000, dead_letter_exchange: shop, login_host: 127.0.0.1}
      when: state == 'present'
    - community.rabbitmq.rabbitmq_binding:
        {name: shop, destination: '{{ queue }}', destination_type: queue, routing_key: '{{ item }}', state: '{{ state }}', login_host: 127.0.0.1}
      loop: ['order.*', '#']
    - community.rabbitmq.rabbitmq_queue: {name: '{{ queue }}', state: absent, login_host: 127.0.0.1}
      when: state == 'absent' and all is defined
    - community.rabbitmq.rabbitmq_exchange: {name: shop, state: absent, login_host: 127.0.0.1}
      when: state == 'absent' and all is defined
`

var changedTasks = regexp.MustCompile(`changed=(\d+)`)

// TestAnsible runs each playbook twice. The first run must change something, and the second nothing.
func TestAnsible(t *testing.T) {
	for _, name := range sides(t) {
		t.Run(name, func(t *testing.T) {
			s, dir := openProvisioned(t, name), t.TempDir()
			file := filepath.Join(dir, "topology.yaml")
			must(t, os.WriteFile(file, []byte(playbook), 0o600))
			for _, step := range []struct{ variables, bindings string }{
				{"state=present queue=mail", "mail:# mail:order.*"}, {"state=present queue=post", "mail:# mail:order.* post:# post:order.*"},
				{"state=absent queue=mail", "post:# post:order.*"}, {"state=absent queue=post all=yes", ""},
			} {
				for run := range 2 {
					out, err := s.run(t.Context(), *limit, []string{"HOME=" + dir, "LC_ALL=C.UTF-8"},
						"ansible-playbook", "-i", "localhost,", "-e", "ansible_python_interpreter=/usr/bin/python3 "+step.variables, file)
					if found := changedTasks.FindStringSubmatch(out); err != nil || found == nil || (found[1] == "0") != (run == 1) {
						t.Fatalf("run %d with %s: %v\n%s", run+1, step.variables, err, out)
					}
				}
				if got := s.bindingsOf(t, "shop"); got != step.bindings {
					t.Errorf("after %s, the bindings are %q", step.variables, got)
				}
			}
		})
	}
}

func (s side) bindingsOf(t *testing.T, exchange string) string {
	var rows []map[string]any
	text, err := s.askAPI(t.Context(), "GET", "/bindings/%2F", "")
	must(t, cmp.Or(err, json.Unmarshal(text, &rows)))
	var found []string
	for _, b := range rows {
		if b["source"] == exchange {
			found = append(found, fmt.Sprint(b["destination"], ":", b["routing_key"]))
		}
	}
	slices.Sort(found)
	return strings.Join(found, " ")
}
