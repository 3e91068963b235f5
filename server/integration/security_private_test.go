//go:build integration && unix

package integration

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
)

// Other users reach no file in a data directory that an operator has made, also if an earlier
// version has left the directories of its engines open.
func TestDataIsPrivate(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDataIsPrivate)
}

func testDataIsPrivate(t *testing.T) {
	config := single(t)
	for _, dir := range []string{config.Data, filepath.Join(config.Data, "memory")} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	check := func(when string) {
		err := filepath.WalkDir(config.Data, func(path string, d fs.DirEntry, err error) error {
			if err != nil || path == config.Data {
				return err
			}
			info, err := d.Info()
			if err == nil && info.Mode().Perm()&0o077 != 0 {
				t.Errorf("%s: %s has the mode %v", when, path, info.Mode())
			}
			if err == nil && d.IsDir() {
				return fs.SkipDir
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	n := open(t, config)
	n.apply(testRealm)
	n.mustPublisher("flights").stored(1, 1, bodies("salary"))
	n.stop()
	check("after the first run")

	for _, engine := range []string{"sync", "async"} {
		if err := os.Chmod(filepath.Join(config.Data, engine), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	n = open(t, config)
	n.until("the realm is formed", func() bool { return n.Realm.Forming() == nil })
	n.stop()
	check("after an upgrade")
}
