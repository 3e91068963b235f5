package firstrealm

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// The names of revisions, in place of a file's name.
const (
	// Author is that of a setup. A restore recognizes a new realm by it.
	Author = "the setup"
	// Vacated is the revision without clusters by which a restore removes a setup. A repeated restore continues from it.
	Vacated = "perdure restore, in place of the setup"
	// Restored is the definition of a backup. Its clusters begin suspended.
	Restored = "perdure restore"
	// OfDev is that of perdure dev, and the name of its file for the setup. No restore replaces it.
	OfDev = "the default realm"
)

// The last line of a setup's definition may say that the realm takes the place of another one.
const (
	SawBackups = "\n# The setup has found the backups of another realm. Delete this line to begin empty.\n"
	SawServers = "\n# A server of another realm has called the setup's realm. Delete this line to begin empty.\n"
)

// LaterChanges names the commands that take the place of a setup's settings, once the realm exists.
const LaterChanges = "change the definition with perdure realm edit, a password with perdure user passwd, and queues with perdure amqp import"

// OnlySetUp reports whether a realm with this newest revision has nothing but its setup. A second revision may add [SawServers].
func OnlySetUp(revision uint64, file string) bool { return revision <= 2 && file == Author }

// IsVacated reports whether a restore has removed the setup of a realm with this newest revision, and has applied no definition yet.
func IsVacated(revision uint64, file string) bool { return revision <= 3 && file == Vacated }

// VirtualHost may follow the result of [Default].
const VirtualHost = "amqp:\n  vhosts: [{name: /, cluster: main}]\n"

// defaultStores ends the default realm.
const defaultStores = `    stores:
      - name: default
        maps: independent
        templates:
          - {name: standard, type: standard, own_rules: all, dead_letter: dead-letters}
          - {name: shared, type: shared, own_rules: all, dead_letter: dead-letters}
      - name: dead-letters
endpoints:
  - {name: default, store: default, templates: [standard, shared, ftl.map.template]}
`

// bare matches the usual names of servers, which YAML takes for texts without quotes.
var bare = regexp.MustCompile(`^[a-z][a-z-]*[0-9]+$`)

// Default returns a definition with one cluster on all these servers. It has a store and an endpoint of the same name.
// Subscribers create durables and maps as they need them, with any rules. A second store takes their dead letters.
func Default(name string, servers []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "realm: %s\nclusters:\n  - name: main\n    services:\n", name)
	for i, server := range servers {
		if !bare.MatchString(server) {
			server = strconv.Quote(server)
		}
		fmt.Fprintf(&b, "      - {name: main-%d, server: %s}\n", i+1, server)
	}
	return b.String() + defaultStores
}
