package chaos

import (
	"errors"
	"time"

	"github.com/perdure/perdure/realm"
)

// fullStores gives some stores a limit that they have reached, or soon reach. If the command to lift it
// fails, heals repeats it.
var fullStores = fault{name: "full-stores", kind: operation, do: func(u *turn) error {
	err := editRealm(u.call(), u.admin, func(def *realm.Realm) error {
		var full []string
		for _, w := range u.workloads {
			for _, s := range w.stores {
				if s.mayLimit && u.rng.IntN(2) == 0 {
					_, defined := def.Store(s.name)
					defined.MessageLimit = lowLimit
					full = append(full, s.name)
				}
			}
		}
		u.say("%v", full)
		return nil
	})
	u.lasts(6 * time.Second)
	return errors.Join(err, editRealm(u.call(), u.admin, liftLimits))
}}

// lowLimit is the message_limit of this fault, and of no workload.
const lowLimit = 7

func liftLimits(def *realm.Realm) error {
	err := errUnchanged
	for _, c := range def.Clusters {
		for i := range c.Stores {
			if c.Stores[i].MessageLimit == lowLimit {
				c.Stores[i].MessageLimit, err = 0, nil
			}
		}
	}
	return err
}
