package catalog

import (
	"fmt"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// Abandon makes sure that the realm no longer has this count of changes. So it refuses each [Apply] for which stores
// were closed at that count, and these stores may open; see store/deploy_close.go. Repeating it is harmless.
type Abandon struct{ Changes uint64 }

// Encode returns the command for the log.
func (c Abandon) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Abandon{Abandon: &statepb.CatalogAbandon{Changes: c.Changes}}})
}

func (m *Machine) abandon(c *statepb.CatalogAbandon) Result {
	if m.level() < LevelClose {
		return m.result(Refused, fmt.Sprintf("closed stores need level %d, and the realm has level %d", LevelClose, m.level()))
	}
	if c.GetChanges() == m.extended.GetChanges() {
		m.extend()
	}
	return m.result(OK, "")
}

// abandoned reports whether the stores that were closed for a definition may be open again.
func (m *Machine) abandoned(c *statepb.CatalogApply) bool {
	return c.GetClosedAt() != 0 && c.GetClosedAt() != m.extended.GetChanges()
}
