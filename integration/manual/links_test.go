//go:build unix

package manual

func init() {
	definitions["links.yaml"] = "docs/develop/links.md"
	directions["docs/develop/links.md"] = map[string]direction{
		"perdure link ls": {prints: "paused"},
		"perdure sub hq --durable books --ack --count 1": {prints: "pizza"},
	}
}
