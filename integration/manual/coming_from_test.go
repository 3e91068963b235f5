//go:build unix

package manual

import "os"

// The pages for people who come from other systems.
func init() {
	for _, system := range []string{"ftl", "nats", "kafka", "rabbitmq"} {
		definitions[system+".yaml"] = "docs/from-" + system + ".md"
	}
	directions["docs/from-ftl.md"] = map[string]direction{
		"perdure sub orders --subscriber biller --ack --count 1": {prints: "one pizza"},
		"perdure sub orders --durable europe --ack --count 1":    {prints: "2026-03-04"},
	}
	directions["docs/from-nats.md"] = map[string]direction{
		"perdure browse orders":                    {prints: "pizza"},
		"perdure store import orders stream.jsonl": {prints: "1 message"},
	}
	directions["docs/from-kafka.md"] = map[string]direction{
		"perdure store import orders topic.jsonl": {prints: "1 message"},
	}
	directions["docs/from-rabbitmq.md"] = map[string]direction{
		"perdure amqp import definitions.json --dry-run": {before: (*reader).exportDefinitions, status: 3, prints: "virtual host legacy"},
		"perdure amqp import definitions.json": {
			instead: "perdure amqp import definitions.json --yes", why: "it asks", status: 3, prints: "created 4 exchanges, 10 queues, 7 bindings",
		},
	}
}

// exportDefinitions gives the reader a file that rabbitmqctl has written.
func (r *reader) exportDefinitions() {
	text, err := os.ReadFile(checkout + "/cmd/perdure/internal/rabbit/testdata/rabbitmqctl.json")
	if err != nil {
		r.t.Fatal(err)
	}
	r.write("definitions.json", string(text))
}
