//go:build !long

package testtier

const long = false
