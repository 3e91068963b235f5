//go:build unix

package manual

import "time"

func init() {
	const lost = "perdure site lost main --store default > lost.jsonl"
	directions["docs/sites.md"] = map[string]direction{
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
		tick := time.Tick(100 * time.Millisecond)
		for end := time.Now().Add(patience); time.Now().Before(end); <-tick {
			if _, status := r.execute(command, nil); status == 0 {
				return
			}
		}
	}
}
