//go:build unix

package manual

func init() {
	definitions["scaling.yaml"] = "docs/operate/sizing.md"
	directions["docs/operate/sizing.md"] = map[string]direction{
		"perdure sub orders-us --durable billing --ack --count 1": {prints: "one pizza"},
	}
}
