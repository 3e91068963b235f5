//go:build unix

package manual

import (
	"fmt"
	"regexp"

	"github.com/perdure/perdure/internal/fleet"
)

// tableAddress finds the addresses of table servers and front ends.
var tableAddress = regexp.MustCompile(`127\.0\.0\.1:75\d\d\b`)

// redirectTables gives each table server and front end of the page a free port.
func (r *reader) redirectTables(text string) string {
	return tableAddress.ReplaceAllStringFunc(text, func(address string) string {
		if r.tables[address] == "" {
			ports, err := fleet.FreePorts(1)
			if err != nil {
				r.t.Fatal(err)
			}
			r.tables[address] = fmt.Sprint("127.0.0.1:", ports[0])
		}
		return r.tables[address]
	})
}

// startTable starts a command of perdure table that runs until Ctrl-C. It ends before the servers do.
func (r *reader) startTable(command string) string {
	p := r.start(command, "is ready", nil)
	r.t.Cleanup(func() {
		p.interrupt()
		p.join()
	})
	return p.await()
}
