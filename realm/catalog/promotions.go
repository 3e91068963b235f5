package catalog

import (
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// Promotions has, for the index of each site, the number of its newest promotion, or 0. The site with index 0
// takes odd numbers and the other one even numbers, so the two never take the same.
type Promotions [2]uint64

// MaxPromotion is the greatest number of a promotion. Each number has its own range of a cluster's epochs and
// replica ids.
const MaxPromotion = 500

// Number returns the number of the newest promotion, or 0.
func (p Promotions) Number() uint64 { return max(p[0], p[1]) }

// Covers reports whether p includes all promotions of q.
func (p Promotions) Covers(q Promotions) bool { return p[0] >= q[0] && p[1] >= q[1] }

// Conflicts reports whether each has a promotion that the other lacks. Then both sites were promoted, and
// neither knew of the other.
func (p Promotions) Conflicts(q Promotions) bool { return !p.Covers(q) && !q.Covers(p) }

// Join returns the least pair that covers both.
func (p Promotions) Join(q Promotions) Promotions {
	return Promotions{max(p[0], q[0]), max(p[1], q[1])}
}

// Next returns p with another promotion of the site with that index.
func (p Promotions) Next(site int) Promotions { return p.after(p.Number(), site) }

// after returns p with the first promotion of a site that is above a number.
func (p Promotions) after(number uint64, site int) Promotions {
	p[site] = number + 1 + (number+uint64(site))%2
	return p
}

// A majority of a site's core servers knows the site's last promotion, with two exceptions. Former core servers
// can be promoted from an old view. And servers that have lost their data have forgotten their promotions. Two
// promotions with one number would give the same ids, and neither would stop the other. So the site skips numbers.

const (
	// skippedPromotions covers two promotions of one site.
	skippedPromotions = 4
	// forgottenPromotions covers 16. Each repeat of an interrupted command counts as one.
	forgottenPromotions = 32
)

// NextPromotion returns heard with another promotion of the site with that index. forgetful says that
// no majority of the site's servers has its data.
func (v *View) NextPromotion(heard Promotions, site int, forgetful bool) Promotions {
	number := max(heard.Number(), v.left)
	if forgetful && number < MaxPromotion/2 {
		number += forgottenPromotions
	} else if forgetful {
		number += skippedPromotions
	}
	return heard.after(number, site)
}

// leavePromotions leaves the next numbers to the former core servers of a site. Definitions take at most half
// of all numbers, so they never prevent a promotion.
func (m *Machine) leavePromotions() {
	var p Promotions
	copy(p[:], m.meta.GetPromotions())
	m.meta.PromotionsLeft = max(p.Number(), m.meta.GetPromotionsLeft())
	if m.meta.GetPromotionsLeft() < MaxPromotion/2 {
		m.meta.PromotionsLeft += skippedPromotions
	}
}

func sameCore(a, b realm.Location) bool {
	return slices.Equal(slices.Sorted(slices.Values(a.CoreServers())), slices.Sorted(slices.Values(b.CoreServers())))
}

// Tokens of locks and groups follow the clock, in microseconds. A site that is cut off continues to give tokens,
// so those after a promotion must be above every clock. Therefore the high bits of a token count promotions.
const (
	tokenShift = 53
	// maxTokenBase leaves room for all promotions in an int64.
	maxTokenBase = 1<<(63-tokenShift) - 1 - MaxPromotion
)

// TokenFloor returns a number that is above all tokens from before the newest promotion, or 0 if there was none.
func (v *View) TokenFloor() uint64 { return (v.tokenBase + v.Promotions.Number()) << tokenShift }

// ReachesToken reports whether the realm's floor of tokens is as high as that of the realm which gave a token.
func (v *View) ReachesToken(token uint64) bool {
	return token>>tokenShift <= v.TokenFloor()>>tokenShift
}

// RaiseTokens makes the floor of tokens as high as that of another realm, in a new revision of the same document.
// A server proposes it before it loads a state of that realm. Repeating it is harmless.
type RaiseTokens struct{ Token uint64 } // the last one of the state

// Encode returns the command for the log.
func (c RaiseTokens) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_RaiseTokens{RaiseTokens: &statepb.CatalogRaiseTokens{Token: c.Token}}})
}

func (m *Machine) raiseTokens(token uint64, stamp int64) Result {
	switch v := m.View(); {
	case m.level() < LevelSites || m.current == nil:
		return m.result(Refused, fmt.Sprintf("raising tokens needs a definition and level %d, and the realm has level %d", LevelSites, m.level()))
	case v.ReachesToken(token):
	case token>>tokenShift-v.Promotions.Number() > maxTokenBase:
		return m.result(Refused, fmt.Sprintf("token %d is too great: it leaves no room for the promotions of this realm", token))
	default:
		m.meta.TokenBase = token>>tokenShift - v.Promotions.Number()
		m.repeatDefinition("a state with greater tokens", stamp)
	}
	return m.result(OK, "")
}
