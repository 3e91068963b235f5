// Package socket reads and writes TCP connections at the lowest cost for small messages.
//
// A [Conn] reads ahead into a shared buffer, which it has only while data is in it. So thousands of
// idle connections use no memory for reading, and the buffer in use is in the processor's cache.
//
// On Linux, a Conn also hides most of its system calls from Go's scheduler. They never block, but a write
// that wakes its receiver often takes so long that the scheduler hands the processor to another
// thread. Its monitor then wakes every 20 microseconds.
//
// [Pipe] connects two parts of one process in the same way.
package socket
