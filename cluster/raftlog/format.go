package raftlog

import "github.com/perdure/perdure/cluster"

// The formats of a directory. Each begins with the first content that versions before it
// would misread, so they can open the directory until then.
const (
	firstFormat    = 1
	replacedFormat = 2 // the replicas of a group have changed: see cluster/membership.go
	extendedFormat = 3 // a state machine has pages of a later kind: see cluster.Extended
	// Level n of a state machine has format 3+n; store/level.go and realm/catalog/level.go say what it changes.
	newestFormat = extendedFormat + cluster.NewestLevel
)

// laterMode follows the mode in the registry of every format after the first. Versions
// that know no formats compare the mode. They refuse the directory, and show this text.
const laterMode = " of a later version (upgrade this server again)"
