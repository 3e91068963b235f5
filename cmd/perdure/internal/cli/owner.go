package cli

import (
	"cmp"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/usertext"
)

// Owner has the flags of commands that respect the edit lock of the realm.
type Owner struct {
	name       string
	ignoreLock bool
}

// OwnerFlag declares --owner.
func OwnerFlag(cmd *cobra.Command) *Owner {
	o := &Owner{}
	cmd.Flags().StringVar(&o.name, "owner", "", "owner of the edit lock; unless given, USER@HOST")
	return o
}

// EditFlags declares the flags of a command that changes the realm definition or the core servers.
func EditFlags(cmd *cobra.Command) *Owner {
	o := OwnerFlag(cmd)
	cmd.Flags().BoolVar(&o.ignoreLock, "ignore-lock", false, "change the realm although another owner has locked it")
	return o
}

// Name returns the owner in whose name the command works.
func (o *Owner) Name(p *Program) string {
	if o.name != "" {
		return o.name
	}
	user := cmp.Or(p.Variable("USER"), p.Variable("LOGNAME"), p.Variable("USERNAME"), "user")
	host, err := os.Hostname()
	if err != nil {
		return user
	}
	return user + "@" + host
}

// Check returns an error if another owner holds the lock, so that users need not begin what the servers
// would refuse. lock may be nil.
func (o *Owner) Check(p *Program, lock *admin.RealmLock) error {
	if lock == nil || o.ignoreLock || lock.Owner == o.Name(p) {
		return nil
	}
	return Failuref("REALM_LOCKED", "%s has locked the realm until %s; the owner ends the lock with perdure realm unlock, and --ignore-lock overrides it",
		usertext.Shown(lock.Owner), lock.Expires.Local().Format(time.DateTime))
}

// Options returns the options of a change.
func (o *Owner) Options(p *Program) []client.EditOption {
	list := []client.EditOption{client.AsOwner(o.Name(p))}
	if o.ignoreLock {
		list = append(list, client.IgnoreLock())
	}
	return list
}

// ApplyOptions returns [Owner.Options] for calls that apply a definition.
func (o *Owner) ApplyOptions(p *Program) (list []client.ApplyOption) {
	for _, option := range o.Options(p) {
		list = append(list, option)
	}
	return list
}
