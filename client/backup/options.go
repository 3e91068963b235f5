package backup

import (
	"runtime/debug"

	"github.com/perdure/perdure/client/admin"
)

// Option configures Create and Restore.
type Option func(*options)

type options struct {
	progress func(Progress)
	notice   func(string)
	version  string
	servers  map[string]string // old name to new name
}

func newOptions(opts []Option) *options {
	o := &options{progress: func(Progress) {}, notice: func(string) {}}
	for _, opt := range opts {
		opt(o)
	}
	if o.version == "" {
		o.version = moduleVersion()
	}
	return o
}

// WithProgress calls report when a state file begins, about once a second while a server
// writes or reads it, and when it ends. Only one goroutine at a time calls it.
func WithProgress(report func(Progress)) Option {
	return func(o *options) { o.progress = report }
}

// WithNotices calls tell with a sentence for the operator when Restore has removed a setup, or keeps a password that the backup lacks.
func WithNotices(tell func(text string)) Option {
	return func(o *options) { o.notice = tell }
}

// WithVersion sets the version of Perdure in the manifest of a new backup. The default is the
// version of this module in the program.
func WithVersion(version string) Option {
	return func(o *options) { o.version = version }
}

// WithServerMap makes Restore put the services of some servers on others. The keys are names in the
// backup's definition, and the values are the names of the servers that replace them.
func WithServerMap(servers map[string]string) Option {
	return func(o *options) { o.servers = servers }
}

// Progress says how much of a cluster's state file is saved, checked or loaded.
type Progress struct {
	Cluster string
	admin.StateProgress
	// Ended is set in the last call for a file, also after a failure. The same file may begin
	// again: Restore can check it before it loads it, and Create may repeat a backup.
	Ended bool
}

// follow reports the progress of one file. The caller calls end after the last step.
func (o *options) follow(cluster string) (step func(admin.StateProgress), end func()) {
	now := Progress{Cluster: cluster}
	o.progress(now)
	return func(p admin.StateProgress) {
			now.StateProgress = p
			o.progress(now)
		}, func() {
			now.Ended = true
			o.progress(now)
		}
}

// moduleVersion returns the version of this module in the program, if its build information
// has one.
func moduleVersion() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, m := range append(info.Deps, &info.Main) {
		if m.Path == "github.com/perdure/perdure" {
			return m.Version
		}
	}
	return ""
}
