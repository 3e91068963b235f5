package realmcmd

import (
	"fmt"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// OldMatcher is a durable or a link in whose matcher true and false test only whether a field is present. It keeps that meaning.
type OldMatcher struct {
	Element string `json:"element"`
	Matcher string `json:"matcher"`
	Exists  string `json:"exists"` // the spelling for that meaning
	Truthy  string `json:"truthy"` // the spelling for what true and false mean in a new matcher
}

// addMatcher notes a stored matcher if it has a bare true or false.
func (s *survey) addMatcher(element, matcher string) {
	if exists, truthy := message.Readings(matcher); exists != "" {
		s.matchers = append(s.matchers, OldMatcher{Element: element, Matcher: matcher, Exists: exists, Truthy: truthy})
	}
}

func printMatchers(p *cli.Program, list []OldMatcher) {
	for _, m := range list {
		fmt.Fprintf(p.Stdout, "%s keeps the matcher %s, which tests only whether a field is present\n  to say so:          %s\n  to test the value:  %s\n",
			usertext.Shown(m.Element), usertext.Shown(m.Matcher), usertext.Shown(m.Exists), usertext.Shown(m.Truthy))
	}
}
