package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/store"
)

// A server that cannot set a leftover aside keeps it, and tries again. That never ends on a disk without room for the
// file. So the status lists such a copy among the old states, and an operator can give it up.

// keptCopy is a leftover that the last attempt has not retired.
type keptCopy struct {
	leftover
	why    string
	stores []store.StoreStats // none if the copy could not be read
}

// name is what DiscardCopy takes. No file of the state directory that can be discarded has such a name.
func (k keptCopy) name() string { return fmt.Sprintf("copy-%x", k.copy) }

// unsavedError is the error of a copy that was read, and not saved.
type unsavedError struct {
	error
	stores []store.StoreStats
}

func (e *unsavedError) Unwrap() error { return e.error }

// keep records why a leftover is still here. It reports whether that is news.
func (rp *Repairer) keep(l leftover, err error) bool {
	k := keptCopy{leftover: l, why: fault.Plain(err)}
	if unsaved := (*unsavedError)(nil); errors.As(err, &unsaved) {
		k.stores = unsaved.stores
	}
	was, known := rp.unretired.Swap(l.copy, k)
	return !known || was.(keptCopy).why != k.why
}

func (rp *Repairer) keptCopies() (all []keptCopy) {
	for _, k := range rp.unretired.Range {
		all = append(all, k.(keptCopy))
	}
	slices.SortFunc(all, func(a, b keptCopy) int { return strings.Compare(a.name(), b.name()) })
	return all
}

// KeptCopies says why this server still has old copies, and what an operator can do.
func (rp *Repairer) KeptCopies() (warnings []string) {
	for _, k := range rp.keptCopies() {
		warnings = append(warnings, fmt.Sprintf("server %s keeps an old copy of cluster %s, because it cannot set the copy aside: %s; "+
			"remove the cause, or give its messages up with perdure cluster discard %s", rp.Process.Name, k.cluster.Name, k.why, k.cluster.Defined()))
	}
	return warnings
}

// KeptStates describes the same copies as old states.
func (rp *Repairer) KeptStates() (list []*perdurepb.OldState) {
	for _, k := range rp.keptCopies() {
		state := &perdurepb.OldState{File: k.name(), Cluster: k.cluster.Name, SetAside: true, InLog: true}
		for _, st := range k.stores {
			state.Stores, state.Messages, state.Bytes = append(state.Stores, st.Name), state.Messages+st.Messages, state.Bytes+st.Bytes
		}
		list = append(list, state)
	}
	return list
}

// DiscardCopy deletes one of KeptStates. found is false if none has that name.
func (rp *Repairer) DiscardCopy(ctx context.Context, name string) (found bool, err error) {
	all := rp.keptCopies()
	i := slices.IndexFunc(all, func(k keptCopy) bool { return k.name() == name })
	if i < 0 {
		return false, nil
	}
	k := all[i]
	for !rp.saving.Begin(k.cluster.ID) {
		if !process.Pause(ctx, realmnode.Retry) {
			return true, fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "server %s is trying to set %s aside; repeat the command", rp.Process.Name, name)
		}
	}
	defer rp.saving.End(k.cluster.ID)
	if _, still := rp.unretired.Load(k.copy); !still {
		return true, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "server %s has set %s aside meanwhile; repeat the command", rp.Process.Name, name)
	}
	if err := rp.removeCopy(k.leftover); err != nil {
		return true, err
	}
	rp.leftovers.Delete(k.copy)
	rp.unretired.Delete(k.copy)
	rp.Process.Logger.Warn("an operator deleted a copy that was not set aside", "cluster", k.cluster.Name, "service", k.service)
	return true, nil
}
