package clienterr

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// Change is one difference between two definitions.
type Change struct {
	Path     string `json:"path"`
	Action   string `json:"action"` // create, update or delete
	Detail   string `json:"detail"`
	Destroys bool   `json:"destroys"` // stored messages are deleted
	// Holds has these messages. PlanRealm sets it, and ErrWouldDelete.
	Holds *Held `json:"holds,omitempty"`
}

func ChangesOf(pbs []*perdurepb.Change) []Change {
	var changes []Change
	for _, c := range pbs {
		changes = append(changes, Change{Path: c.Path, Action: c.Action, Detail: c.Detail, Destroys: c.Destroys, Holds: heldOf(c)})
	}
	return changes
}

// Held describes the messages that a deletion deletes.
type Held struct {
	Messages uint64        `json:"messages"` // in stores
	Bytes    uint64        `json:"bytes"`    // of these
	Pending  uint64        `json:"pending"`  // on durables
	Dynamic  []HeldDurable `json:"dynamic_durables,omitempty"`
	Unknown  string        `json:"unknown,omitempty"` // why the messages are not known
	// UpTo means that rules get tighter. The numbers are upper bounds then.
	UpTo bool `json:"up_to,omitempty"`
	// Stays means that nothing is deleted: the definition has not adopted the durable, which a
	// subscriber created.
	Stays bool `json:"stays,omitempty"`
}

// HeldDurable is a durable that a subscriber created, in a store that would be deleted.
type HeldDurable struct {
	Name    string `json:"name"`
	Pending uint64 `json:"pending"`
}

// Any reports whether the deletion deletes messages, or may delete some.
func (h *Held) Any() bool {
	return h != nil && (h.Unknown != "" || h.Messages > 0 || h.Pending > 0)
}

func heldOf(c *perdurepb.Change) *Held {
	pb := c.GetHolds()
	if pb == nil {
		return nil
	}
	h := &Held{Messages: pb.Messages, Bytes: pb.Bytes, Pending: pb.Pending, Unknown: pb.Unknown, Stays: pb.Stays}
	h.UpTo = c.GetAction() == "update" || c.GetAction() == "create" // the latter adopts a durable
	for _, d := range pb.Dynamic {
		h.Dynamic = append(h.Dynamic, HeldDurable{Name: d.Name, Pending: d.Pending})
	}
	return h
}
