//go:build integration

package amqp

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
)

func TestAdministratorSendsAnotherUserID(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		const shovel = "    - {name: shovel, allow: [{may: [administer], clusters: [main]}, {may: [publish], endpoints: [amqp]}]}\n"
		g.Apply(strings.Replace(g.definition, "  users:\n", "  users:\n"+shovel, 1), g.options...)
		ch, ofAda := g.channel(g.as("cook")), wire.Properties{Present: wire.HasUserID, UserID: "ada"}
		ch.queue("q")
		ch.publishWith(method{Key: "q"}, ofAda, "forged")
		ch.closedWith(wire.PreconditionFailed, "user_id")
		g.channel(g.as("shovel")).publishWith(method{Key: "q"}, ofAda, "moved")
		ch.consume("q")
		equal(t, "user_id", ch.receive("moved").props.UserID, "ada")
	})
}
