package messagecmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/realm"
)

// rulesOf returns the rules in force for a durable.
func rulesOf(d *client.DurableInfo) (*realm.Rules, error) {
	rules, err := realm.ParseRules(cmp.Or(d.RulesText, "{}"))
	if err != nil {
		return nil, fmt.Errorf("the server runs a later version: %w", err)
	}
	return &rules, nil
}

func ruleFields(r *realm.Rules) (list []field) {
	for _, rule := range r.InForce() {
		list = append(list, field{rule.Key, rule.Value})
	}
	return list
}

// ruleSet has rules by their keys. A nil value removes a rule.
type ruleSet map[string]any

// ruleSetOf reads the rules that a server has sent. It returns nil for "".
func ruleSetOf(text string) (set ruleSet) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	_ = d.Decode(&set) // it is a JSON object, or empty
	return set
}

// text returns the rules as a JSON object, or "" for nil.
func (s ruleSet) text() string {
	if s == nil {
		return ""
	}
	text, _ := json.Marshal(s) // texts, numbers and flags always encode
	return string(text)
}

// ruleFlag declares --rule. The command calls the returned function, which returns nil without the flag.
func ruleFlag(cmd *cobra.Command, usage string) func() (ruleSet, error) {
	given := cmd.Flags().StringArray("rule", nil, usage+", such as max_deliveries=5 or backoff=1s,10s; may be repeated")
	_ = cmd.RegisterFlagCompletionFunc("rule", completeRule) // the flag exists
	return func() (set ruleSet, err error) {
		for _, text := range *given {
			key, value, ok := strings.Cut(text, "=")
			if _, twice := set[key]; twice || !ok {
				return nil, cli.Usagef(cmd, "--rule %q: write KEY=VALUE, once for each key", text)
			}
			if set == nil {
				set = ruleSet{}
			}
			set[key] = ruleValue(key, value)
		}
		return set, nil
	}
}

// ruleValue returns a value of --rule as JSON has it. The server judges it.
func ruleValue(key, value string) any {
	n, notNumber := strconv.ParseInt(value, 10, 64)
	switch {
	case value == "":
		return nil
	case key == "backoff":
		return strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune("[, ]\r\n", r) }) // durable show prints brackets
	case key == "key", key == "priority", key == "dead_letter": // a name may look like a number
		return value
	case value == "true", value == "false":
		return value == "true"
	case notNumber == nil:
		return n
	}
	return value
}

func completeRule(_ *cobra.Command, _ []string, prefix string) (keys []string, _ cobra.ShellCompDirective) {
	for _, key := range slices.Sorted(slices.Values(realm.RuleKeys())) {
		if strings.HasPrefix(key, prefix) {
			keys = append(keys, key+"=")
		}
	}
	return keys, cobra.ShellCompDirectiveNoSpace | cobra.ShellCompDirectiveNoFileComp
}

// ownKeys lists the rules that a program has given to a durable.
func ownKeys(d *client.DurableInfo) string {
	return strings.Join(slices.Sorted(maps.Keys(ruleSetOf(d.OwnRules))), ", ")
}

// levelsText counts the messages of each priority level that has some, the highest first.
func levelsText(levels []uint64) string {
	var list []string
	for level, n := range slices.Backward(levels) {
		if n > 0 {
			list = append(list, fmt.Sprintf("%s at level %d", cli.Grouped(n), level))
		}
	}
	return strings.Join(list, "; ")
}
