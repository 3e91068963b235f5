// Package console serves the web console: the static files in the folder static, embedded in the program.
//
// This package is not offered to users, and may change in any version.
//
// The console is plain ES modules and CSS. It has no build step and no third-party code. It calls only the HTTP API of the
// server that served it, so this package knows nothing about clusters or users. The files are public; the API checks the
// permissions. static/main.js is the place to start reading.
package console
