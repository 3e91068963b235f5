//go:build unix

package manual

import (
	"path/filepath"
	"strings"
)

func init() {
	const rescued = "the last pizza"
	directions["docs/operate/failures.md"] = map[string]direction{
		"perdure cluster verify main": {prints: "cluster main, service main-1 on server s1: whole; "},
	}
	directions["docs/operate/recovery.md"] = map[string]direction{
		"perdure realm force-quorum demo": {
			before: func(r *reader) { r.loseMajority(rescued) }, instead: "perdure realm force-quorum demo --yes-lose-data demo", why: asks,
		},
		"perdure cluster force-quorum main": {instead: "perdure cluster force-quorum main --yes-lose-data main", why: asks},

		"perdure cluster suspend side": {before: (*reader).findSetAside},
		"perdure cluster resume side":  {after: shows("perdure browse jobs", rescued)},

		"perdure state export FILE --store jobs > jobs.jsonl": {before: (*reader).findLoaded, after: shows("cat jobs.jsonl", rescued)},
		"perdure store import jobs jobs.jsonl":                {prints: "1 message"},

		"perdure state salvage /var/lib/perdure/sync.bad --store jobs > jobs.jsonl": {before: (*reader).moveAway, after: shows("cat jobs.jsonl", rescued)},
	}
}

// loseMajority empties the data directories of two of the three servers. The third has missed
// the last revision, which has added the cluster side on s4. That cluster has one message.
func (r *reader) loseMajority(body string) {
	r.stop(r.servers["s1"])
	r.launch("s4", "perdure server").await()
	const side = "  - {name: side, services: [{name: side-1, server: s4}], stores: [{name: jobs, endpoint: true, durables: [{name: d, type: standard}]}]}\n"
	r.write("side.yaml", strings.Replace(r.run("cat realm.yaml"), "\nendpoints:", "\n"+side+"endpoints:", 1))
	r.run("perdure realm apply side.yaml")
	r.run("perdure pub jobs '" + body + "'")
	r.stopAll()
	r.run("rm -r servers/s2 servers/s3")
	r.launchServers("perdure server")
	r.until("the empty servers have heard of the realm", func() bool {
		out, _ := r.execute("perdure realm force-quorum demo", nil)
		return strings.Contains(out, "may have forgotten")
	})
}

// findSetAside starts s4, which has missed the forced quorum. Then it defines the cluster side again.
func (r *reader) findSetAside() {
	r.launch("s4", "perdure server")
	r.places = []string{"FILE", filepath.Base(r.awaitFile("servers/s4/state/side.*.set-aside"))}
	r.run("perdure realm apply side.yaml")
}

// findLoaded takes the file that was set aside under the name that the load has given it.
func (r *reader) findLoaded() {
	r.places = []string{"FILE", r.awaitFile("servers/s4/state/side.*lost-*.loaded")}
}

// awaitFile returns the path of the only file that matches a pattern.
func (r *reader) awaitFile(pattern string) string {
	var files []string
	r.until("there is one file "+pattern, func() bool {
		var err error
		files, err = filepath.Glob(r.path(pattern))
		return err == nil && len(files) == 1
	})
	return files[0]
}

// moveAway moves the directory of s4 that has its messages.
func (r *reader) moveAway() {
	r.stopAll()
	r.run("rm jobs.jsonl && mv servers/s4/sync servers/s4/sync.bad")
	r.places = []string{"/var/lib/perdure", r.path("servers/s4")}
}
