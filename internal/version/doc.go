// Package version says from which release and commit the running program was built.
//
// A release has both from the linker: -X sets stampedVersion and stampedRevision. Other builds take them
// from the build information of Go.
package version
