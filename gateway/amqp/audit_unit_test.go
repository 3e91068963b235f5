package amqp

import (
	"fmt"
	"testing"
	"time"
)

func TestRefusedClientsAreBounded(t *testing.T) {
	var r refusalLimit
	for i := range 3 * refusedClients {
		r.admit(refusedClient{user: fmt.Sprint(i)}, "no", time.Unix(1, 0))
	}
	equal(t, "remembered clients", len(r.clients), refusedClients)
}
