//go:build unix

package manual

import (
	"fmt"
	"strings"
)

func init() {
	directions["docs/operate/monitoring.md"] = map[string]direction{
		"perdure status": {prints: "realm demo, revision 1"},
		"perdure doctor": {before: func(r *reader) { r.stop(r.servers["s2"]) }, status: 4, prints: "ERROR    reach         s2: "},
		"perdure doctor --config /etc/perdure/server.yaml": {by: (*reader).examineAndStart, prints: "ok       config"},

		"perdure events --kinds":  {prints: "a server has started"},
		"perdure events --follow": {by: (*reader).followEvents, prints: "leads cluster main"},
	}
	directions["docs/operate/maintenance.md"] = map[string]direction{
		"perdure server drain s1":           {before: (*reader).addServers, prints: "server s1: 1 service moved"},
		"perdure server replace s1 s4":      {before: runs("perdure realm apply realm.yaml"), after: shows("perdure realm get", "main-1, server: s4")},
		"perdure server delete s1":          {before: (*reader).retireServer, after: func(r *reader) { r.launch("s1", "perdure server").await() }},
		"perdure realm core s1,s2,s4":       {prints: "s1=127.0.0.1"},
		"perdure realm core s1,s2,s3,s4,s5": {prints: "s5=127.0.0.1"},

		"perdure cluster suspend main":                  {prints: "cluster main: suspended"},
		"perdure cluster resume main":                   {prints: "cluster main: resumed"},
		"perdure cluster backup main --file main.state": {before: (*reader).publishFlights},
		"perdure cluster restore main main.state":       {before: (*reader).replaceRealm},

		"perdure store export flights -o csv > flights.csv": {before: (*reader).publishFlights},
	}
}

// examineAndStart runs the doctor for the stopped server s2, and starts that server.
func (r *reader) examineAndStart(command string) string {
	var config strings.Builder
	for key, value := range r.variables("s2") {
		fmt.Fprintf(&config, "%s: %s\n", strings.ToLower(key), value)
	}
	r.write("server.yaml", config.String())
	out, status := r.execute(command, nil)
	if status != 4 { // a slow or small disk needs attention
		r.check(0, command, out, status)
	}
	r.launch("s2", "perdure server").await()
	return out
}

// followEvents returns when the command has shown an event that is newer than its start.
func (r *reader) followEvents(command string) string {
	p := r.start(command, "leads cluster main", nil)
	p.await()
	r.run("perdure cluster suspend main")
	r.run("perdure cluster resume main")
	r.until("the command shows the suspension", func() bool { return strings.Contains(p.printed.String(), "suspended") })
	r.stop(p)
	return p.printed.String()
}

// addServers starts two servers without services.
func (r *reader) addServers() {
	r.launch("s4", "perdure server").await()
	r.launch("s5", "perdure server").await()
}

// retireServer does what the page asks for before the deletion of s1.
func (r *reader) retireServer() {
	r.run("perdure realm core s2,s3,s4")
	r.stop(r.servers["s1"])
}
