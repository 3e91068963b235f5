package report

import (
	"context"
	"fmt"
	"strings"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
)

// mostRefusing bounds the findings of one cluster about refused publishers. Further ones appear when these are solved.
const mostRefusing = 20

// refusing names what refuses publishers in a cluster that this server leads. These are problems of the realm. The cluster
// stays healthy, so a dead subscriber does not hold up maintenance.
func (rep *Reporter) refusing(ctx context.Context, v *catalog.View, c *catalog.ClusterView) (list []findings.Finding) {
	var found []store.Full
	for _, h := range rep.Services.Of(c.ID) {
		if h.Leads() && !rep.Process.Fitness.Hangs(c.ID) {
			_ = h.Group.Do(ctx, func(now cluster.Now) { found = h.Core.StandingRefusals(now.Wall) }) // the status of the service says why it fails
		}
	}
	if len(found) == 0 || v.Realm == nil {
		return nil
	}
	// A queue with reject-publish refuses as a part of its protocol, and the gateway reports a full virtual host.
	virtual := v.Realm.VirtualStores()
	for _, f := range found {
		if virtual[f.Store] == nil {
			list = append(list, fullFinding(f))
		}
	}
	return list[:min(len(list), mostRefusing)]
}

func fullFinding(f store.Full) findings.Finding {
	var what, advice string
	switch {
	case f.Link != "":
		what = fmt.Sprintf("link %s from %s to %s", f.Link, f.Store, f.To)
		advice = "perdure link ls shows why it does not forward; repair or resume the link, or raise its limit"
	case f.Durable != "":
		what = fmt.Sprintf("durable %s of store %s", f.Durable, f.Store)
		advice = "let its subscribers catch up, raise its limit, or delete the durable if nobody needs it"
	case f.Retains:
		what = "store " + f.Store
		advice = "it does not give up the messages that it retains, so raise its limit, shorten its retention, or remove its dead letters"
	default:
		what = "store " + f.Store
		advice = "perdure top shows which durable keeps the messages; consume them, or raise the limit"
	}
	var limits []string
	if f.MessageLimit > 0 {
		limits = append(limits, "message_limit "+usertext.Grouped(f.MessageLimit))
	}
	if f.ByteLimit > 0 {
		limits = append(limits, "byte_limit "+usertext.Bytes(f.ByteLimit))
	}
	text := fmt.Sprintf("%s: it refuses publishers at its %s, and holds %s", what, strings.Join(limits, " and "), usertext.Count(f.Messages, "message"))
	return findings.Finding{Kind: findings.PublishersRefused, Text: text, Advice: advice, Problem: true}
}
