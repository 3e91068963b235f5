//go:build amqp && linux

package amqp

import (
	"slices"
	"testing"
)

// Each program gets the broker's URL, and a prefix for its names. It does three things, and prints one line for each:
//
//   - It publishes six jobs with confirms. A worker with a prefetch of 1 gives job 3 back once. A star marks a redelivery.
//   - It binds a queue to a topic exchange with *.error and audit.#, and publishes under six keys.
//   - It sends a request with the correlation id 7. A second connection answers it in capitals.
const transcript = `work: 1 2 3 3* 4 5 6
topic: db.error audit audit.error audit.log.end
reply: 7 PING
`

var clients = map[string][]string{
	"pika":        {"python", "with_pika.py"},
	"aio-pika":    {"python", "with_aio_pika.py"},
	"amqplib":     {"node", "with_amqplib.cjs"},
	"bunny":       {"ruby", "with_bunny.rb"},
	"php-amqplib": {"php", "with_php_amqplib.php"},
	"java":        slices.Concat(java, []string{"WithJava.java"}),
}

// TestClients runs a work queue, a topic exchange and a request with its reply in each client library.
func TestClients(t *testing.T) {
	t.Parallel()
	for _, name := range sides(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := open(t, name)
			for client, program := range clients {
				if !chosen(t, client) {
					continue
				}
				t.Run(client, func(t *testing.T) {
					out, err := s.run(t.Context(), *limit, nil, slices.Concat(program, []string{url + "%2F", client})...)
					if err != nil || out != transcript {
						t.Errorf("the program ended with %v, and printed:\n%s\nwant:\n%s", err, out, transcript)
					}
				})
			}
		})
	}
}
