package realmcmd

import (
	"errors"
	"strings"

	"github.com/perdure/perdure/client"
)

// ofEarlierServer explains why a server refuses a definition that this program has found valid: the
// server runs an earlier version, which does not know a key.
func ofEarlierServer(err error) error {
	var e *client.Error
	if !errors.As(err, &e) {
		return err
	}
	for i := range e.Problems {
		if p := &e.Problems[i]; strings.HasPrefix(p.Message, "unknown key") {
			p.Message = "the server that answered runs an earlier version, which does not know this key; upgrade all servers first"
		}
	}
	return err
}
