package amqp

import (
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
)

// maySendUserID reports whether the connection may send a user_id. An administrator may send that of another user, as a shovel must.
// In a realm without users, an anonymous program gets the answer that RabbitMQ gives to guest.
func (c *connection) maySendUserID(userID string) bool {
	if userID == c.userID {
		return true
	}
	who := c.user()
	return who.Method != access.Anonymous && c.gateway.server.Permit(who, realm.MayAdminister, c.vhost.Messages) == nil
}
