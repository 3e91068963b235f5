package states

import (
	"bufio"
	"context"
	"errors"
	"io"
	"math"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// loadOf computes the id that loading a file gets in a cluster without earlier loads.
// It returns 0 if the file does not fit.
func (l *StartLoads) loadOf(t *Target, f *savedFile) uint64 {
	x := &loading{s: l.s, t: t, open: &perdurepb.LoadOpen{Cluster: t.Cluster.Name}, file: f.mark, manifest: f.manifest}
	for _, from := range f.manifest.Stores {
		to := t.Cluster.StoreByName(from.Name)
		if to == nil {
			return 0
		}
		x.targets = append(x.targets, &statepb.LoadTarget{Name: from.Name, Store: to.ID})
	}
	return x.derive(0)
}

// ofDelivery are differences that do not concern content. They arise even while a
// cluster is suspended, when its leader changes or a subscriber disconnects.
var ofDelivery = []string{"marks", "watermark", "attachments", "attachment"}

// holds reports whether a cluster has the same content as a file.
func (l *StartLoads) holds(ctx context.Context, t *Target, f *savedFile) (bool, error) {
	file, err := l.s.dir.read(f.name)
	if err != nil {
		return false, err
	}
	defer func() { _ = file.Close() }() // it was only read
	if _, _, err := statefile.Verify(bufio.NewReaderSize(file, chunkBytes), nil); err != nil {
		return false, err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return false, l.s.dir.failed("read "+f.name, err)
	}
	capture, err := t.Group.Capture(ctx)
	if err != nil {
		return false, errors.Join(errLookAgain, err)
	}
	image, err := service.OpenImage(capture, func() error { return context.Cause(ctx) })
	if err != nil {
		return false, errors.Join(errLookAgain, err)
	}
	defer func() { _ = image.Close() }() // it was only read
	forked := map[string]bool{}          // the last id of such a store is the beginning of its epoch
	image.Machine().Stores(func(st store.Store) bool {
		forked[st.Name()] = len(st.Forks()) > 0 && st.LastID().Counter() == 0
		return true
	})
	out, in := io.Pipe()
	saved := make(chan struct{})
	l.s.options.Go(func() {
		defer close(saved)
		_, _, err := image.Save(in, statefile.Manifest{Cluster: t.Cluster.Name})
		in.CloseWithError(err)
	})
	defer func() {
		_ = out.Close() // ends the goroutine that writes
		<-saved
	}()
	_, err = statefile.Diff(bufio.NewReaderSize(file, chunkBytes), out, math.MaxInt, func(d statefile.Difference) error {
		if slices.Contains(ofDelivery, d.What) || d.What == "last id" && forked[d.Store] {
			return nil
		}
		l.s.options.Logger.Info("the cluster differs from its saved state", "cluster", t.Cluster.Name, "file", f.name, "store", d.Store, "durable", d.Durable, "what", d.What)
		return errDiffers
	})
	if errors.Is(err, errDiffers) {
		return false, nil
	}
	return err == nil, err
}

// errDiffers ends the comparison at the first difference.
var errDiffers = errors.New("server: the states differ")
