//go:build clients && versions && linux

package clients

import (
	"regexp"
	"testing"
)

// differences has the tests of the last release's packages that fail with this version, as file/name, each with its reason.
// A reason says why a program can live with the difference. The table is empty after a release.
var differences = map[string]string{
	"scenarios.js/a message that is passed on keeps its types":   deletesLeased,
	"scenarios.js/consume stops cleanly":                         deletesLeased,
	"scenarios.js/delivery can be published":                     deletesLeased,
	"scenarios.js/joined publishes stay apart":                   deletesLeased,
	"scenarios.js/settle":                                        deletesLeased,
	"scenarios.js/subjects":                                      deletesLeased,
	"scenarios.py/test_delivery_can_be_published":                deletesLeased,
	"scenarios.py/test_settle":                                   deletesLeased,
	"scenarios.py/test_subjects":                                 deletesLeased,
	"scenarios.py/test_consume_stops_cleanly":                    findsLeftovers,
	"scenarios.py/test_dead_letter_has_the_error_of_the_handler": findsLeftovers,

	"scenarios.js/publish once":                                     expiresFirst,
	"scenarios.py/test_publish_once":                                expiresFirst,
	"faults.py/test_delay_beyond_the_inherited_life_gets_a_warning": expectsWarning,
	"virtual.js/a delay beyond the inherited life gets a warning":   expectsWarning,

	"faults.py/test_earlier_server_creates_no_durable_without_its_rules":           playsOldServer,
	"faults.py/test_earlier_server_gets_the_names_that_keep_their_slashes":         playsOldServer,
	"faults.py/test_publishes_go_alone_to_an_earlier_server":                       playsOldServer,
	"faults.py/test_unknown_path_is_not_a_missing_key":                             playsOldServer,
	"virtual.js/an earlier server creates no durable without its rules":            playsOldServer,
	"virtual.js/an earlier server gets the names that keep their slashes":          playsOldServer,
	"virtual.js/an unknown path is not a missing key":                              playsOldServer,
	"virtual.js/publishes go alone for a minute to a server that cannot join them": playsOldServer,
}

const (
	deletesLeased  = "it deletes a durable whose messages it has leased; a program settles them first"
	findsLeftovers = "it gets the messages of a durable that an earlier test could not delete"
	expiresFirst   = "it publishes a message that expires before it is due, and so could never be delivered"
	expectsWarning = "it expects a warning of such a message, which the server now refuses"
	playsOldServer = "its fake server answers as release 0.3.0 did"
)

// reports says how to read the output of each language's tests.
var reports = map[string]struct{ failure, summary *regexp.Regexp }{
	"python":     {regexp.MustCompile(`(?m)^(?:FAIL|ERROR): (\w+) `), regexp.MustCompile(`(?m)^Ran \d\d+ tests`)},
	"typescript": {regexp.MustCompile(`(?m)^ *✖ (.+) \([\d.]+ms\)$`), regexp.MustCompile(`(?m)^ℹ tests \d\d+`)},
}

// TestLastPackages runs the tests of the last release with the packages and the servers of this version.
// "integration/clients/run released FOLDER" installs them in the place of ours.
func TestLastPackages(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	failed := map[string]bool{}
	judge := func(l language, program string, p *process) {
		file, report := program+l.extension, reports[l.name]
		<-p.ended // a whole suite can outlast patience on a busy machine
		output := p.output()
		failures := report.failure.FindAllStringSubmatch(output, -1)
		if !report.summary.MatchString(output) || p.cmd.ProcessState.Success() != (len(failures) == 0) {
			t.Errorf("%s of the release has not run all its tests: %v", file, p.cmd.ProcessState)
		}
		for _, match := range failures {
			failed[file+"/"+match[1]] = true
		}
	}
	for i, p := range playScenarios(t) {
		judge(languages[i], "scenarios", p)
	}
	withoutServers := map[string]string{"python": "faults", "typescript": "virtual"}
	for _, l := range languages {
		program := withoutServers[l.name]
		judge(l, program, start(t, l.command(program)))
	}
	for name := range failed {
		if differences[name] == "" {
			t.Errorf("%q of the release fails; keep the old behaviour, or give the reason in differences", name)
		}
	}
	for name := range differences {
		if !failed[name] {
			t.Errorf("%q passes, or the release has no such test; remove it from differences", name)
		}
	}
}
