package catalog

import (
	"cmp"
	"slices"
	"strings"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// Level says which corrections of the catalog's behaviour are in force. It is part of the state, and
// never falls. A command has the effect of the level at which it is applied, so old entries keep
// their old effect. A change of what commands do needs the next level, and a name below.
type Level uint32

// NewestLevel is the highest level that this version knows. The levels of releases are frozen, and data from before them has level 0.
const NewestLevel Level = 5

// Level 1, of release 0.3.0.
const (
	// LevelReserveEpochs adds the command [ReserveEpochs].
	LevelReserveEpochs Level = 1
	// LevelRemoveServer adds the command that forgets a server.
	LevelRemoveServer Level = 1
	// LevelConfine changes no command. From it on, a realm may have confined endpoints.
	LevelConfine Level = 1
	// LevelPack keeps older revisions as their differences from later ones.
	LevelPack Level = 1
	// LevelSubjects accepts the key subjects.
	LevelSubjects Level = 1
	// LevelOperators accepts matchers with lists and operators.
	LevelOperators Level = 1
	// LevelLinks accepts links, and so [PauseLink].
	LevelLinks Level = 1
	// LevelServices accepts weight: 0, and the durability of a service.
	LevelServices Level = 1
	// LevelSites accepts the key sites, and so [SwitchSite] and [Release]. It also adds [RaiseTokens].
	LevelSites Level = 1
	// LevelMove adds [Apply.Moves] and the command [EndMove].
	LevelMove Level = 1
)

// Level 2, of release 0.4.0. From it on, the stamps of entries may fall.
const (
	// LevelLossless records FormAgain.Lossless.
	LevelLossless Level = 2
	// LevelUnwanted accepts the key unwanted of a store.
	LevelUnwanted Level = 2
	// LevelSecret keeps Raise.Secret.
	LevelSecret Level = 2
	// LevelQueues accepts priorities and the other keys that came with them, and a new matcher for a standard or shared durable.
	LevelQueues Level = 2
	// LevelAMQP accepts virtual hosts.
	LevelAMQP Level = 2
	// LevelBackup accepts the permission backup.
	LevelBackup Level = 2
)

// Level 3, of release 0.5.0.
const (
	// LevelManyPriorities accepts more than 32 priorities.
	LevelManyPriorities Level = 3
	// LevelQuorumDefaults accepts the key quorum_defaults of a virtual host.
	LevelQuorumDefaults Level = 3
	// LevelMemoryGuard changes no command. From it on, servers that are short of memory refuse messages.
	LevelMemoryGuard Level = 3
	// LevelDigests changes no command. From it on, servers accept hashes of passwords that wrap a digest of RabbitMQ.
	LevelDigests Level = 3
	// LevelSetUp adds [SetUp] and [EndSetUp].
	LevelSetUp Level = 3
)

// Level 4, of release 0.6.0.
const (
	// LevelIndependentMaps accepts the key maps of a store.
	LevelIndependentMaps Level = 4
	// LevelCompression accepts the key compression of a store or a virtual host.
	LevelCompression Level = 4
	// LevelPatterns accepts grants with patterns, the key tags, and the description of a virtual host.
	LevelPatterns Level = 4
)

// Level 5.
const (
	// LevelClose adds [Abandon], and Apply.ClosedAt.
	LevelClose Level = 5
	// LevelSafe accepts the key discard of a retention, and a link that refuses. From it on, servers write safe defaults
	// into new definitions, and failed messages go to the built-in stores.
	LevelSafe Level = 5
	// LevelPasswords adds PutUser.KeepOld. From it on, a definition that removes a user also removes its passwords.
	LevelPasswords Level = 5
)

// keyLevels has those of realm.LaterKeys that a definition may use only from a level on, each with words for errors.
// Without words, an error names the key that the definition has.
var keyLevels = []struct {
	key   string
	level Level
	what  string
}{
	{"subjects", LevelSubjects, "the key subjects"},
	{"operators", LevelOperators, "a matcher with operators"},
	{"links", LevelLinks, "a link"},
	{"no-lead", LevelServices, "weight: 0"},
	{"service-durability", LevelServices, "a read replica in memory"},
	{"sites", LevelSites, "the key sites"},
	{"amqp", LevelAMQP, "a virtual host"},
	{"unwanted", LevelUnwanted, "the key unwanted"},
	{"queues", LevelQueues, ""},
	{"refuse", LevelQueues, "discard: refuse"},
	{"many-priorities", LevelManyPriorities, "a durable with more than 32 priorities"},
	{"quorum_defaults", LevelQuorumDefaults, ""},
	{"maps", LevelIndependentMaps, "maps: independent"},
	{"compression", LevelCompression, ""},
	{"patterns", LevelPatterns, ""},
	{"safe", LevelSafe, "the key discard of a retention, or discard: refuse of a link,"},
	{"tests", LevelSafe, "a matcher with the operator exists or truthy"},
}

// LevelOf returns the level that a definition needs, and what needs it. Below that level, the machine refuses the
// definition. r may be nil.
func LevelOf(r *realm.Realm) (level Level, what string) {
	for _, k := range keyLevels {
		if k.level <= level {
			continue
		}
		if paths := realm.Uses(r, k.key); len(paths) > 0 {
			level, what = k.level, cmp.Or(k.what, "the key "+paths[0][strings.LastIndex(paths[0], ".")+1:])
		}
	}
	if level < LevelBackup && r != nil && grantsBackup(r.Security) {
		level, what = LevelBackup, "the permission backup"
	}
	return level, what
}

func grantsBackup(s *realm.Security) bool {
	has := func(grants []realm.Grant) bool {
		return slices.ContainsFunc(grants, func(g realm.Grant) bool { return slices.Contains(g.May, realm.MayBackup) })
	}
	return s != nil && (slices.ContainsFunc(s.Roles, func(r realm.Role) bool { return has(r.Allow) }) ||
		slices.ContainsFunc(s.Users, func(u realm.User) bool { return has(u.Allow) }))
}

// Raise raises the level. Repeating it is harmless. A replica stops at a level that it does not
// know. So a server proposes it only when all core servers have announced the level.
type Raise struct {
	To     Level
	Secret [32]byte // random; it becomes View.Secret if the realm has none yet
}

// Encode returns the command for the log.
func (c Raise) Encode() []byte {
	raise := &statepb.CatalogRaise{Level: uint32(c.To)}
	if c.Secret != [32]byte{} {
		raise.Secret = c.Secret[:]
	}
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Raise{Raise: raise}})
}

func (m *Machine) raise(c *statepb.CatalogRaise) Result {
	if Level(c.GetLevel()) > m.level() {
		secret := m.extended.GetSecret()
		if len(secret) == 0 {
			secret = c.GetSecret()
		}
		m.extended = &statepb.CatalogExtended{Changes: m.extended.GetChanges(), Level: c.GetLevel(), Secret: secret, Importing: m.extended.GetImporting()}
		m.extend()
		m.pack()
	}
	return m.result(OK, "")
}

func (m *Machine) level() Level { return Level(m.extended.GetLevel()) }

// StateLevel implements cluster.Extended.
func (m *Machine) StateLevel() uint32 { return uint32(m.level()) }
