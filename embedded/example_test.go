package embedded_test

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/embedded"
	"github.com/perdure/perdure/server"
)

// The program runs one server until Ctrl-C, with the console at http://127.0.0.1:7402, the data API and AMQP.
func ExampleRun() {
	const definition = `
realm: shop
clusters:
  - name: main
    stores: [{name: orders, endpoint: true, durables: [{name: billing, type: shared}]}]
amqp:
  vhosts: [{name: /, cluster: main}]
`
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	config := server.Config{Name: "s1", Data: "data", Core: "s1=127.0.0.1:7401", ListenHTTP: "127.0.0.1:7403", ListenAMQP: "localhost:5672"}
	err := embedded.Run(ctx, config, embedded.Options{}, func(ctx context.Context, s *server.Server) {
		c, err := client.Connect(ctx, s.ClientAddr())
		if err != nil {
			log.Print(err)
			return
		}
		defer c.Close(ctx)
		if _, err := c.Admin().ApplyRealm(ctx, []byte(definition), "shop.yaml"); err != nil {
			log.Print(err)
		}
	})
	if err != nil {
		log.Print(err)
	}
}
