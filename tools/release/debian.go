package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
)

const copyright = `Perdure is under the Apache License 2.0; see /usr/share/doc/perdure/LICENSE.
The program contains Go's standard library and other modules. Their licences and notices are in /usr/share/doc/perdure/licences.
`

// debianPackage returns the package that installs the files of an archive below /usr.
func (r *release) debianPackage(arch string, content []file) (file, error) {
	content, err := forDebian(content)
	if err != nil {
		return file{}, err
	}
	changelog, err := compress(r.changelog())
	if err != nil {
		return file{}, err
	}
	content = append(content, file{name: docDir + "changelog.gz", content: changelog})
	dir := filepath.Join(r.work, "debian-"+arch)
	if err := writeFiles(dir, content); err != nil {
		return file{}, err
	}
	if arch == "arm" {
		arch = "arm7" // nfpm's name for the default of Go
	}
	info := nfpm.WithDefaults(&nfpm.Info{
		Name: "perdure", Version: r.name, Arch: arch, Section: "net", Maintainer: maintainer(), MTime: r.time, DisableGlobbing: true,
		Description: "replicated message store\nPerdure keeps each message until every subscriber that needs it has acknowledged it.\n" +
			"This package has the server, the command line and a systemd unit.",
	})
	info.Depends, info.Recommends = []string{"passwd"}, []string{"ca-certificates"}
	info.Deb.Compression = "gzip:6"
	scripts := filepath.Join(r.root, "deploy", "debian")
	info.Scripts = nfpm.Scripts{
		PostInstall: filepath.Join(scripts, "postinst"), PreRemove: filepath.Join(scripts, "prerm"), PostRemove: filepath.Join(scripts, "postrm"),
	}
	for _, f := range content {
		info.Contents = append(info.Contents, &files.Content{
			Source: filepath.Join(dir, f.name), Destination: "/usr/" + f.name, FileInfo: &files.ContentFileInfo{Mode: f.mode(), MTime: r.time},
		})
	}
	name := deb.Default.ConventionalFileName(info)
	info.VersionMetadata = r.snapshot() // not in the name, so that a later build replaces the file
	var b bytes.Buffer
	err = deb.Default.Package(info, &b)
	return file{name: name, content: b.Bytes()}, err
}

// maintainer returns the name and address that Debian demands. The project has no mailbox, so the default address is a reserved one.
func maintainer() string {
	return fmt.Sprintf("%s <%s>", cmp.Or(os.Getenv("DEBFULLNAME"), "The Perdure authors"), cmp.Or(os.Getenv("DEBEMAIL"), "nobody@perdure.invalid"))
}

// snapshot returns the suffix by which apt orders the builds of commits without a version. It is empty for other builds.
func (s *source) snapshot() string {
	if s.version != "" || s.revision == "" {
		return ""
	}
	return s.time.Format("20060102150405") + "." + s.revision
}

// changelog returns Debian's changelog, with one entry.
func (r *release) changelog() []byte {
	version := strings.TrimSuffix(strings.Replace(r.name, "-", "~", 1)+"+"+r.snapshot(), "+")
	return fmt.Appendf(nil, "perdure (%s) unstable; urgency=medium\n\n  * See /usr/%sdocs/operate/upgrading.md for the changes.\n\n -- %s  %s\n",
		version, docDir, maintainer(), r.time.Format(time.RFC1123Z))
}

// forDebian adapts the files of an archive to Debian's places and customs.
func forDebian(content []file) ([]file, error) {
	content = slices.DeleteFunc(slices.Clone(content), func(f file) bool { return f.name == completions["powershell"] })
	for i, f := range content {
		switch {
		case f.name == completions["zsh"]:
			f.name = "share/zsh/vendor-completions/_perdure"
		case f.name == linuxFiles[unitFile]:
			const start = "\nExecStart=/usr/local/bin/"
			if !bytes.Contains(f.content, []byte(start)) {
				return nil, fmt.Errorf("%s has no line with %s; correct tools/release", unitFile, start[1:])
			}
			f.content = bytes.ReplaceAll(f.content, []byte(start), []byte("\nExecStart=/usr/bin/"))
		case strings.HasPrefix(f.name, manDir):
			compressed, err := compress(f.content)
			if err != nil {
				return nil, err
			}
			f.name, f.content = f.name+".gz", compressed
		}
		content[i] = f
	}
	return append(content, file{name: docDir + "copyright", content: []byte(copyright)}), nil
}
