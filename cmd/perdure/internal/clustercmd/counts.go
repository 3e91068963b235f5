package clustercmd

import (
	"context"
	"io"
	"strings"

	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/statecli"
	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/store/statefile"
)

// Text for people counts no records of the inner stores of virtual hosts. JSON counts the records of all stores, and so does
// the manifest of a backup. That manifest has only sums, so the commands read the beginning of each state file instead.

// unknownCount stands for the messages of a state file that cannot be read.
const unknownCount = "-"

// outerSummary returns the stores of a state file, without the inner ones.
func outerSummary(m *statefile.Manifest) *statefile.Summary {
	return &statefile.Summary{Stores: storename.WithoutInner(m.Stores, func(s statefile.StoreSummary) string { return s.Name })}
}

// opener opens a state file at its first byte.
type opener func(context.Context) (io.ReadCloser, error)

// messagesText returns how many messages some state files have together.
func messagesText(ctx context.Context, files ...opener) string {
	var sum uint64
	for _, open := range files {
		in, err := open(ctx)
		if err != nil {
			return unknownCount
		}
		r, err := statefile.NewReader(in)
		_ = in.Close() // it was only read
		if err != nil {
			return unknownCount
		}
		_, messages, _, _ := outerSummary(r.Manifest()).Totals()
		sum += messages
	}
	return cli.Grouped(sum)
}

// messagesOfBackup is messagesText for all clusters of a backup.
func messagesOfBackup(ctx context.Context, e *backups.Entry) string {
	var files []opener
	for _, c := range e.Copies() {
		files = append(files, c.Open)
	}
	return messagesText(ctx, files...)
}

// messagesIn returns a function that is messagesText for a cluster of the backup in dir.
func messagesIn(s statecli.Places, dir string) func(backup.Cluster) string {
	return func(c backup.Cluster) string {
		f, err := s.State(strings.TrimSuffix(dir, "/")+"/"+c.File.Name, false)
		if err != nil {
			return unknownCount
		}
		defer f.Close() // it was only read
		return messagesText(f.Ctx, f.Open)
	}
}
