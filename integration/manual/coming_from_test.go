//go:build unix

package manual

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
		"perdure durable browse orders kitchen":    {prints: "pizza"},
		"perdure durable purge orders audit --yes": {prints: "1 message"},
		"perdure store import orders queue.jsonl":  {prints: "1 message"},
	}
}
