package admin

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/passwords"
)

// Users are the users of a realm.
type Users struct {
	// Secured means that the realm definition has the section security. Without it, everyone who can
	// connect may do everything.
	Secured bool   `json:"secured"`
	Users   []User `json:"users"` // by name
}

// User is a user with a password, or one of the realm definition.
type User struct {
	Name string `json:"name"`
	// Password means that the user has one. Others log in with a certificate or a token.
	Password bool `json:"password"`
	// Defined means that the realm definition lists the user, and can give it rights.
	Defined bool `json:"defined"`
	// OldUntil is until when its previous password stays valid. It is zero if that is not valid.
	OldUntil time.Time `json:"old_until,omitzero"`
}

// AddUser gives a new user a password. The realm definition says what the user may do, and is not
// changed. defined reports whether it lists the user. AddUser refuses users that have a password.
//
// Only a hash of the password is sent. It needs TLS, or a server on the same machine.
func (a *Client) AddUser(ctx context.Context, name, password string) (defined bool, err error) {
	return a.setPassword(ctx, "add user", password, &perdurepb.PutUserRequest{Name: name, Create: true})
}

// ChangePassword gives a user another password. Servers refuse the old one at once. Running streams of
// the user end within a second, and clients with the old password cannot open them again.
func (a *Client) ChangePassword(ctx context.Context, name, password string) error {
	_, err := a.setPassword(ctx, "change password", password, &perdurepb.PutUserRequest{Name: name, Change: true})
	return err
}

// rotationLevel is the level from which a user can have two passwords.
const rotationLevel = 5

// RotatePassword is ChangePassword without an outage: the old password stays valid for keepOld, which is at most 30 days.
// Give the programs the new one in that time. RotatePassword refuses a user whose previous password is still valid.
func (a *Client) RotatePassword(ctx context.Context, name, password string, keepOld time.Duration) error {
	const what = "rotate password"
	if keepOld < time.Millisecond {
		return clienterr.During(clienterr.Refusal(client.ErrInvalidArgument, nil, "the old password cannot be kept for %v; choose a time such as 1h", keepOld), what)
	}
	// A server of 0.6 would ignore the time, and end the old password at once.
	status, err := route.Ask(ctx, a.router, what, route.Reads, route.RPC(perdurepb.AdminClient.Status, &perdurepb.StatusRequest{LedOnly: true, OmitIdle: true}))
	if err != nil {
		return err
	}
	if status.GetLevel() < rotationLevel {
		return clienterr.During(clienterr.Refusal(client.ErrInvalidArgument, nil,
			"a second password needs level %d; upgrade all servers, and run perdure realm upgrade", rotationLevel), what)
	}
	_, err = a.setPassword(ctx, what, password, &perdurepb.PutUserRequest{Name: name, Change: true, KeepOldMs: uint64(keepOld.Milliseconds())})
	return err
}

func (a *Client) setPassword(ctx context.Context, what, password string, m *perdurepb.PutUserRequest) (defined bool, err error) {
	if err := passwords.Check([]byte(password)); err != nil {
		return false, clienterr.During(clienterr.Refusal(client.ErrInvalidArgument, err, "%v", err), "%s", what)
	}
	m.Hash = passwords.Hash([]byte(password))
	return a.putUser(ctx, what, m)
}

func (a *Client) putUser(ctx context.Context, what string, m *perdurepb.PutUserRequest) (defined bool, err error) {
	r, err := route.Ask(ctx, a.router, what, route.Repeats, route.RPC(perdurepb.AdminClient.PutUser, m))
	return r.GetDefined(), err
}

// RemoveUser removes the password of a user. The realm definition is not changed.
func (a *Client) RemoveUser(ctx context.Context, name string) error {
	_, err := route.Ask(ctx, a.router, "remove user", route.Repeats,
		route.RPC(perdurepb.AdminClient.RemoveUser, &perdurepb.RemoveUserRequest{Name: name}))
	return err
}

// Users returns the users with passwords, and those of the realm definition.
func (a *Client) Users(ctx context.Context) (*Users, error) {
	r, err := route.Ask(ctx, a.router, "list users", route.Reads, route.RPC(perdurepb.AdminClient.ListUsers, &perdurepb.ListUsersRequest{}))
	if err != nil {
		return nil, err
	}
	out := &Users{Secured: r.GetSecured(), Users: []User{}}
	for _, u := range r.GetUsers() {
		user := User{Name: u.GetName(), Password: u.GetPassword(), Defined: u.GetDefined()}
		if u.GetOldUntil() != 0 {
			user.OldUntil = time.Unix(0, u.GetOldUntil()).UTC()
		}
		out.Users = append(out.Users, user)
	}
	return out, nil
}

// UserHash is the hash of a user's password, for backups. With it, others can try passwords without a
// server, so keep it secret.
type UserHash struct {
	Name string `json:"name"`
	Hash string `json:"hash"` // of argon2id, in the PHC string format
}

// ExportUsers returns the hashes of all passwords.
func (a *Client) ExportUsers(ctx context.Context) ([]UserHash, error) {
	r, err := route.Ask(ctx, a.router, "export users", route.Reads, route.RPC(perdurepb.AdminClient.ExportUsers, &perdurepb.ExportUsersRequest{}))
	if err != nil {
		return nil, err
	}
	var users []UserHash
	for _, u := range r.GetUsers() {
		users = append(users, UserHash{Name: u.GetName(), Hash: u.GetHash()})
	}
	return users, nil
}

// ImportUser gives a user the password that it had when its hash was exported.
func (a *Client) ImportUser(ctx context.Context, user UserHash) error {
	_, err := a.putUser(ctx, "import user", &perdurepb.PutUserRequest{Name: user.Name, Hash: user.Hash})
	return err
}
