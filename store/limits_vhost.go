package store

import (
	"fmt"
	"strings"

	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/realm"
)

// The dead letters of a virtual host pass a store without a limit, and return to the store of its messages. If they counted for no limit,
// publishers could fill the disk with them. If the limit held for their moves, they could wait for each other's room for ever.
//
// So the letters on their way count for the byte_limit of the messages, and a transaction that moves letters passes that limit.
// For example, a virtual host with 8 MiB has 3 MiB of messages and 5 MiB of letters. Its publishers wait, and its letters still move.

// lettersOnTheirWay returns the bytes of the dead letters that count for the byte_limit of s, and are not in s.
// It knows the stores of a virtual host by their names, which never change. So a definition from before the level needs no new deployment.
func (m *Machine) lettersOnTheirWay(s *storeState) uint64 {
	suffix, ok := strings.CutPrefix(s.spec.name, storename.Messages)
	if !ok || s.spec.byteLimit == 0 || m.level < LevelLetters {
		return 0
	}
	for _, id := range m.rules.templates[templateOf{s.id, realm.QueueTemplate}].GetDeadLetterStores() {
		letters := m.store(id)
		if letters == nil || letters.messages == 0 || letters.spec.name != storename.Letters+suffix {
			continue
		}
		if d := letters.names[realm.LettersDurable]; d != nil { // the store also retains those that have just moved
			return d.pending.Len() * share(letters.bytes, letters.messages)
		}
	}
	return 0
}

// passes is [storeState.passes] with the letters that are on their way.
func (m *Machine) passes(s *storeState, more volume) string {
	if why := s.passes(more); why != "" || more.bytes == 0 {
		return why
	}
	if letters := m.lettersOnTheirWay(s); letters > 0 && s.bytes+letters+more.bytes > s.spec.byteLimit {
		return fmt.Sprintf("store %q holds %d bytes, and %d bytes of its dead letters are on their way; %d more pass byte_limit %d",
			s.spec.name, s.bytes, letters, more.bytes, s.spec.byteLimit)
	}
	return ""
}

// passesLimits reports whether the limits of stores do not hold for t. Those of durables do.
func (m *Machine) passesLimits(t *transaction) bool { return t.PassLimits && m.level >= LevelLetters }
