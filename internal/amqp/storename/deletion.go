package storename

// HostDeleted is the file name of the revision by which the management API deletes the stores of a virtual host.
// The server then lets queues, exchanges and bindings go, but no messages.
const HostDeleted = "management API, to delete a virtual host"
