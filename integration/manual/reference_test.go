//go:build unix

package manual

// The examples of the reference pages show the output of one run. They need queues and messages that their pages do not create.
func init() {
	const scripts = "it shows one run; the scripts of cmd/perdure/testdata/script test these commands"
	claims = append(claims,
		claim{page: "docs/rabbitmq/behaviour.md", lang: "python", begins: "channel.queue_declare(", why: "it is a fragment; the tests of gateway/amqp declare such queues"},
		claim{page: "docs/rabbitmq/behaviour.md", lang: "console", begins: "$ perdure amqp ", why: scripts},
		claim{page: "docs/rabbitmq/queues.md", lang: "console", begins: "$ perdure amqp ", why: scripts},
		claim{page: "docs/rabbitmq/management-api.md", lang: "console", begins: "$ curl ", why: "it takes a fixed port; gateway/amqp/amqpapi tests the route"},
		claim{page: "docs/rabbitmq/policies.md", lang: "console", begins: "$ perdure amqp policy ", why: scripts},
		claim{page: "docs/reference/cli.md", lang: "console", begins: "$ perdure pub nowhere ", why: scripts},
		claim{page: "docs/reference/cli.md", lang: "console", begins: "$ perdure store export ", why: scripts},
		claim{page: "docs/reference/http-details.md", lang: "text", begins: `{"publishes"`, why: "it shows the shape of a request and its answer"},
	)
}
