package chaos

import (
	"context"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/passwords"
)

// movedDigest is what RabbitMQ 4.2.5 has kept of movedPassword.
const movedPassword, movedDigest = "guest", "wEaKRxjVH9voUOzEUVi06R6FLF3pa5OpYHL0Yng2eyUzO0sO"

// moveLogin gives the user app that hash. If a fault loses it, the AMQP workloads make no more steps.
func (r *run) moveLogin(ctx context.Context) error {
	if !r.secure {
		return nil
	}
	digest, err := passwords.ParseDigest("sha256", movedDigest)
	if err != nil {
		return err
	}
	return r.admin.ImportUser(ctx, admin.UserHash{Name: "app", Hash: digest.Wrap()})
}

// doorSecret returns the password or the token for the door of a server. One door keeps the tokens under test.
func (r *run) doorSecret(server string) string {
	if r.secure && server != "s1" {
		return movedPassword
	}
	return r.security.token(time.Hour)
}
