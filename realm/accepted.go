package realm

import "fmt"

// ParseAccepted is [Parse] for a definition that servers have accepted, such as the one in a backup.
// Every version reads the definitions of earlier ones. So the error advises an upgrade, and wraps the *Problems.
func ParseAccepted(file string, data []byte) (*Realm, error) {
	r, err := Parse(file, data)
	if err != nil && len(data) > 0 { // a new realm has no definition
		err = fmt.Errorf("the realm definition is of a newer version; upgrade this program: %w", err)
	}
	return r, err
}
