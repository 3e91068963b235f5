//go:build unix

package manual

import "strings"

func init() {
	const lost = "perdure site lost main --store default > lost.jsonl"
	const place = " --data /var/lib/perdure --core e1=e1.example:7401,e2=e2.example:7401,e3=e3.example:7401"
	preparations["docs/operate/sites.md"] = func(r *reader) { r.core = []string{"e1", "e2", "e3"} }
	directions["docs/operate/sites.md"] = map[string]direction{
		"perdure server --name e1" + place: {prints: "e3"},
		"perdure server --name w1" + place: {by: (*reader).startWest, prints: "w3"},

		"perdure site switch west":                      {prints: "cluster main is active in site west"},
		"perdure dev kill west":                         {before: untilDone("perdure cluster health main --wait")},
		"perdure site promote west --dry-run":           {prints: "all later changes"},
		"perdure site promote west --yes-lose-data dev": {prints: "site west is active"},
		lost:                                 {before: untilDone(lost), prints: "1 message that only the old site had"},
		"perdure cluster recover main --yes": {prints: "store default has recovered 1 message"},
		"perdure browse default":             {prints: "three"},
	}
}

// untilDone repeats a command as a reader would who is told to try again later.
func untilDone(command string) func(*reader) {
	return func(r *reader) {
		r.until(command+" succeeds", func() bool {
			_, status := r.execute(command, nil)
			return status == 0
		})
	}
}

// startWest starts the servers of the second site.
func (r *reader) startWest(command string) string {
	var printed strings.Builder
	for _, name := range []string{"w1", "w2", "w3"} {
		printed.WriteString(r.launch(name, command).await())
	}
	return printed.String()
}

// applySites gives the six servers their definition, and stops them before the rehearsal.
func (r *reader) applySites(b block) {
	r.write("sites.yaml", b.text)
	r.run("perdure realm apply sites.yaml")
	r.run("perdure pub orders one")
	shows("perdure site ls", "west")(r)
	r.stopAll()
}
