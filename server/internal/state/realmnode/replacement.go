package realmnode

import (
	"bytes"
	"context"
	"slices"

	"github.com/perdure/perdure/internal/firstrealm"
	"github.com/perdure/perdure/realm/catalog"
)

// Servers that have lost all disks restart with their settings, and set a new realm up. Programs reconnect by themselves. One confirmed
// message would then block the restore, or split a pair of sites.
//
// Invariant: a realm that takes the place of another one serves no program until it has the data, or until an operator applies a definition.
// The setup's own revision records that, so all servers agree, also after a restart.
//
// For example, the setup finds backups in backup_to, and ends its definition with firstrealm.SawBackups. Publishers get REALM_FORMING,
// and retry. The restore replaces that revision, and its clusters begin suspended.

// beginEmpty is the way on that needs no data.
const endWait = "run perdure realm edit, and delete the last line"

// AwaitsData returns why the realm of a view serves no program, with the ways on, or "". v may be nil.
func (n *Node) AwaitsData(v *catalog.View) string {
	if v == nil || len(v.History) == 0 {
		return ""
	}
	const waits = "the realm serves no program, because "
	newest := &v.History[len(v.History)-1]
	switch {
	case firstrealm.IsVacated(v.Revision, newest.File):
		return waits + "a restore has begun; if that has failed, repeat perdure restore; to really begin empty, run perdure realm apply FILE"
	case !firstrealm.OnlySetUp(v.Revision, newest.File):
		return ""
	case bytes.HasSuffix(newest.Document, []byte(firstrealm.SawServers)) || n.MayBeSecond(): // that realm has newer data than its backups
		return waits + "a server of another realm claims its servers; keep what it has confirmed with perdure backup, and let the servers join that realm; " +
			"if that realm is lost, run perdure restore; this realm's own messages are safe, and to go on with them, " + endWait
	case bytes.HasSuffix(newest.Document, []byte(firstrealm.SawBackups)):
		return waits + "its setup has found the backups of another realm; run perdure restore with the place in backup_to; " +
			"to really begin empty, " + endWait + ", and give the servers a new backup_to"
	}
	return ""
}

// OfRestore reports whether a restore has defined a cluster.
func OfRestore(v *catalog.View, c *catalog.ClusterView) bool {
	return slices.ContainsFunc(v.History, func(r catalog.Revision) bool { return r.Number == c.CreatedRevision && r.File == firstrealm.Restored })
}

// recordClaim makes the wait of a realm that has only its setup outlast the calls of the other realm. Their next call repeats it.
func (n *Node) recordClaim(ctx context.Context) {
	v := n.View()
	if v == nil || v.Revision != 1 {
		return
	}
	first, _ := v.At(1)
	if first.File != firstrealm.Author {
		return
	}
	claimed := catalog.Apply{Document: slices.Concat(first.Document, []byte(firstrealm.SawServers)), File: first.File, Expected: 1, Check: true}
	command, err := claimed.Encode()
	if err == nil {
		_, err = n.Submit(ctx, command, true)
	}
	if err != nil {
		n.logger.Warn("the realm has not recorded the call of another realm", "err", err)
		return
	}
	n.logger.Error("the realm waits", "why", n.AwaitsData(v))
}
