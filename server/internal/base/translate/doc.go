// Package translate converts between the terms of three layers: the realm definition, the commands of a
// cluster's state machine, and the API. It has only pure functions.
//
// This package is not offered to users, and may change in any version.
package translate
