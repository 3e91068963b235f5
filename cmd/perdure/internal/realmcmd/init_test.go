package realmcmd

import (
	"regexp"
	"testing"

	"github.com/perdure/perdure/realm"
)

func TestFirstDefinition(t *testing.T) {
	withKeys := regexp.MustCompile(`(?m)^( +)# ( *- |[a-z_]+:)`).ReplaceAllString(firstDefinition, "$1$2")
	for text, stores := range map[string]int{firstDefinition: 1, withKeys: 2} {
		r, _, err := realm.Site{Core: []string{"s1"}}.Read("", []byte(text))
		if err != nil || len(r.Warnings()) > 0 || len(r.Clusters[0].Stores) != stores {
			t.Errorf("%v, %+v:\n%s", err, r, text)
		}
		if formatted, err := realm.Format("", []byte(text)); err != nil || string(formatted) != text {
			t.Errorf("%v; the canonical form is\n%s", err, formatted)
		}
	}
}
