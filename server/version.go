package server

import "github.com/perdure/perdure/internal/version"

// BuildVersion returns the version of the running program, such as 1.2.3. That is the version of
// the release, or the tag of the module that Go has built. All other builds return [Version].
func BuildVersion() string { return version.Build() }

// BuildRevision returns the commit from which the running program has its server, or the tag of the
// module if Go does not know the commit. It ends with +dirty if files were changed. It is empty if the
// build has recorded neither.
func BuildRevision() string { return version.Revision() }
