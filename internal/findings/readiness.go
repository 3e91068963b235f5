package findings

// NoReturn begins the reason of a lost service or core server that only an operator can bring back. GET /readyz has only
// lines of text, and package fleet reads those of all releases. So this phrase never changes.
const NoReturn = "cannot return: "
