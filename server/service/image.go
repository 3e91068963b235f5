package service

import (
	"errors"
	"fmt"
	"io"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// Image is the state of a service at one entry of the log. It does not change while the
// service continues. It is read on a goroutine of its own, outside the group's turns:
// OpenImage builds an outline ([store.LoadOutline]) from the pages that a capture of the log has pinned.
// Save reads the other pages and the bytes of the messages from the capture, one at a time.
//
// An image needs memory for sessions and for durables with their pending sets, but not for
// batches, times or keys. While it is open, the log cannot free any space.
type Image struct {
	machine *store.Machine
	capture cluster.Capture
	breathe func() error

	// Told, if not nil, is called from time to time while the image is saved. It gets
	// the number of messages written, and the total.
	Told func(written, total uint64)
}

// OpenImage reads the pages of a capture. Closing the image closes the capture; if
// OpenImage fails, it closes the capture itself. breathe, if not nil, is called between
// pieces of work of about a millisecond, here and while the image is saved. It may
// sleep, and its error ends the work.
func OpenImage(c cluster.Capture, breathe func() error) (*Image, error) {
	if breathe == nil {
		breathe = func() error { return nil }
	}
	i := &Image{capture: c, breathe: breathe}
	if err := i.load(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	i.machine.Breathe(func(written, total uint64) error {
		if i.Told != nil && total > 0 {
			i.Told(written, total)
		}
		return breathe()
	})
	return i, nil
}

// Machine returns the state, as an outline.
func (i *Image) Machine() *store.Machine { return i.machine }

func (i *Image) load() (err error) {
	i.machine, err = store.LoadOutline(i.capture.Applied(), i.pages)
	if err != nil {
		return fmt.Errorf("service: the state at entry %d: %w", i.capture.Applied(), err)
	}
	return nil
}

// pages is a [store.SavedPages].
func (i *Image) pages(prefix []byte, yield func(key, value []byte) error) error {
	return i.capture.PagesWith(prefix, func(key, value []byte) error {
		if cluster.CorePage(key) {
			return nil
		}
		if err := yield(key, value); err != nil {
			return err
		}
		return i.breathe()
	})
}

// Save writes the state as [store.Machine.Save] does.
func (i *Image) Save(out io.Writer, about statefile.Manifest, stores ...string) (*statefile.Manifest, statefile.Totals, error) {
	return i.machine.Save(out, about, i.body, stores...)
}

// ReadAll reads the entries that Save would read. It passes each error to failed, and ends if that returns one.
func (i *Image) ReadAll(stores []string, failed func(error) error) error {
	entries, err := i.machine.EntriesOf(stores...)
	for ; err == nil && len(entries) > 0; entries = entries[1:] {
		if _, err = i.body(entries[0]); err != nil {
			err = failed(err)
		}
	}
	return err
}

// body is a [store.Bodies].
func (i *Image) body(entry uint64) (body []byte, err error) {
	if err := i.breathe(); err != nil {
		return nil, err
	}
	err = i.capture.Entries([]cluster.Range{{Lo: entry, Hi: entry + 1}}, func(_ uint64, data []byte) error {
		body = data
		return nil
	})
	return body, err
}

// Close unpins the capture.
func (i *Image) Close() error { return i.capture.Close() }
