// Package translate converts between the terms of three layers: the realm definition, the commands of a
// cluster's state machine, and the API. It has only pure functions.
package translate
