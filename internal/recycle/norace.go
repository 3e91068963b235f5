//go:build !race

package recycle

// overwrites reports whether released memory is overwritten.
var overwrites = false
