// Package heap controls how the heap of a server grows, and knows how much memory the process may have.
//
// On some machines the first touch of a page costs more than all the work that is done
// with it. So the heap grows into huge pages, which need one page fault for 2 MiB
// instead of 512. They are only address space until they are used.
//
// The garbage collector also waits until some garbage has gathered, even if the server
// keeps little data. Otherwise it would run several times a second under the load of a
// single publisher, and delay some of its messages. Near the memory that the process
// may have, the collector runs earlier.
//
// The control is a hint to the kernel and the runtime. If they ignore it, the server
// is as fast as without it. ADR 3 has the figures.
package heap
