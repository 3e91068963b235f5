// Package importer publishes the messages of a file into a store, and can continue after
// an interruption. The command "perdure store import" uses it.
//
//	Find ─▶ Target ─┐
//	Open ─▶ Import ─┴─ Run, Check
//
// The input is JSON Lines or CSV, as package [portable] reads them: the output of an
// export, or a file of your own. Messages are published in the order of the file, through an
// endpoint of the store.
//
// # What is guaranteed
//
// An import with a session file stores no message twice, even if the process was killed.
// To continue an import, run it again with the same input and the same session file. The
// import publishes in batches. The content of the input decides where a batch ends, and a
// batch has at most a quarter of the limits that the store had at the first run.
// So the next run makes the same batches, and the store knows which of them it has.
//
// The store forgets a publisher session after an hour without use, and when its content is
// replaced. Run returns [client.ErrSessionUnknown] then. With [Options].Again the import
// continues behind the last confirmed batch that the store still has. Batches that were in
// flight may be stored twice.
//
// Lines of "perdure site lost" return to their own store through
// [client.Admin.RecoverMessages]. That store takes each of them once, also without a session.
// Batches that a promotion has lost return in the same way. If the store refuses that,
// or a load has replaced it, Run returns [client.ErrSessionUnknown] and names their lines and ids.
//
// In a virtual host of AMQP, a message goes only to the queues that its line lists as durables.
//
// An import of exported lines ends at the first batch with a message that nothing would keep. It refuses the
// values of a map, as "perdure map ls" prints them, unless [Options].Map names their map.
//
// The first line that is not a message ends the import. None of the messages that would
// share a batch with it is published.
//
// # What it does not do
//
// An import does not lock its session file: do not run two imports with the same one. It
// does not import ids, stamps and acknowledgements, because these belong to a store. If
// the endpoint confirms nothing, there is no session, and an import cannot continue.
package importer
