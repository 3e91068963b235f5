//go:build !soak

package testtier

const soak = false
