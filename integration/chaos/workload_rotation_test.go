package chaos

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
)

const (
	rotatedUser  = "rotated"
	rotatedGrant = "{may: [publish], endpoints: [rotated]}"
	// rotateEvery is so long that the programs of a server that is cut off do not meet the throttle of wrong passwords.
	rotateEvery, keepOld = 8 * time.Second, 3 * time.Second
)

// rotation has a publisher whose password an operator rotates. Each old password ends while a stream uses it. The store has
// each confirmed message once, and the publisher works again after a storm. Only a run with TLS has users, and so this workload.
var rotation = workload{
	name:   rotatedUser,
	stores: []store{{name: rotatedUser, keys: "durables: [" + archive + "]"}},
	level:  catalog.LevelPasswords,
	start: func(r *run) checks {
		g := r.ledger(rotatedUser)
		var password atomic.Pointer[string]
		r.sources("rotation-operator", 1, func(l *life) error { return rotate(l, &password) })
		publish := g.publisher(200*time.Millisecond, func(l *life) *message.Message { return g.begin(l, rotatedUser) })
		r.sources("rotation-publisher", 1, func(l *life) error {
			if password.Load() == nil {
				return nil
			}
			login := client.PasswordSource(rotatedUser, func(context.Context) (string, error) { return *password.Load(), nil })
			c, err := client.Connect(l.ctx, l.fleet.Connect(),
				client.WithTLS(l.security.config), client.WithCredentials(login), client.WithName(l.name), client.WithDialer(l.wire.dial))
			if err != nil {
				return except(err, client.ErrUnauthenticated)
			}
			own := *l
			own.c = c
			err = publish(&own)
			l.end()
			_ = c.Close(l.ctx)                            // the ledger knows the outcomes
			return except(err, client.ErrUnauthenticated) // a server that is cut off knows only earlier passwords
		})
		return checks{audit: func(a *audit) { a.archive(g) }}
	},
}

// rotate gives the user a password, and then rotates it. It begins anew after any failure, because the outcome may be unknown.
func rotate(l *life, password *atomic.Pointer[string]) error {
	admin, next := admin.New(l.c), "password of "+l.name
	err := admin.ChangePassword(l.ctx, rotatedUser, next)
	if is(err, client.ErrInvalidArgument) {
		_, err = admin.AddUser(l.ctx, rotatedUser, next)
	}
	for n := 0; err == nil; n++ {
		password.Store(new(next))
		for end := time.Now().Add(rotateEvery); time.Now().Before(end); l.step() {
			if !l.every(500 * time.Millisecond) {
				return nil
			}
		}
		next = fmt.Sprint("password ", n, " of ", l.name)
		if err = admin.RotatePassword(l.ctx, rotatedUser, next, keepOld); err == nil {
			l.count("rotated passwords")
		}
	}
	l.note("%s gets: %v", l.name, err)
	sleep(l.ctx, time.Second)
	return nil
}
