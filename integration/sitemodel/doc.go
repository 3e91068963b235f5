// Package sitemodel checks the protocol of a standby site by exhaustive search. It has only
// tests, and shares no code with the product.
//
// One model has two sites of one server each, with switch, gate, release, promotion, restart and
// return. The other has an abstract active site and three or five standbys, with interrupted
// promotions, a lost disk and its return. Each planted bug removes one rule, and the search must then find
// a trace that breaks an invariant. go test -v prints the shortest one.
//
// The models abstract from elections within a site. A majority pledges in one step, and a
// follower takes its leader's log in one step. A message's id stands for tokens too: both are
// a position above the floor that the last Fork has set.
package sitemodel
