// Package sitemodel checks the protocol of a standby site by exhaustive search. It has only
// tests. Two models check the protocol, and share no code with the product.
//
// One model has two sites of one server each, with switch, gate, release, promotion, restart and
// return. The other has an abstract active site and three or five standbys, with interrupted
// promotions, a lost disk and its return. Each planted bug removes one rule, and the search must then find
// a trace that breaks an invariant. go test -v prints the shortest one.
//
// The models abstract from elections within a site. A majority pledges in one step, and a
// follower takes its leader's log in one step. A message's id stands for tokens too: both are
// a position above the floor that the last Fork has set.
//
// A third model checks that the advice of status leads to a working cluster. It models only what servers do by
// themselves. The product judges the status, decides what the commands accept, and makes the views of the realm.
// docs/internals/sites.md says what this search covers.
package sitemodel
