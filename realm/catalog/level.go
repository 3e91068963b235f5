package catalog

import statepb "github.com/perdure/perdure/api/state/v1"

// Level says which corrections of the catalog's behaviour are in force. It is part of the state, and
// never falls. A command has the effect of the level at which it is applied, so old entries keep
// their old effect. A change of what commands do needs the next level, and a name below.
type Level uint32

// The levels, by what needs them. Release 0.2.0 and those before it know only level 0.
const (
	// LevelRemoveServer adds the command that forgets a server.
	LevelRemoveServer Level = 1
	// LevelConfine changes no command. It keeps release 0.2.0 from the data of a realm with confined
	// endpoints, because that release would ignore their limits.
	LevelConfine Level = 1
	// LevelPack keeps older revisions as their differences from later ones.
	LevelPack Level = 1

	// NewestLevel is the highest level that this version knows.
	NewestLevel Level = 1
)

// Raise raises the level. Repeating it is harmless. A replica stops at a level that it does not
// know. So a server proposes it only when all core servers have announced the level.
type Raise struct{ To Level }

// Encode returns the command for the log.
func (c Raise) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Raise{Raise: &statepb.CatalogRaise{Level: uint32(c.To)}}})
}

func (m *Machine) raise(to Level) Result {
	if to > m.level() {
		m.extended = &statepb.CatalogExtended{Changes: m.extended.GetChanges(), Level: uint32(to)}
		m.extend()
		m.pack()
	}
	return m.result(OK, "")
}

func (m *Machine) level() Level { return Level(m.extended.GetLevel()) }

// StateLevel implements cluster.Extended.
func (m *Machine) StateLevel() uint32 { return uint32(m.level()) }
