// Package portable converts messages to text and back, for export and import. The
// formats are JSON Lines and CSV. A [Reader] returns exactly the messages that a
// [Writer] wrote, whatever they contain. The package reads and writes streams; it
// does not open files.
//
// # JSON Lines
//
// Each line is an object as [message.FromRecord] reads it. Its members store,
// durables, id, version, stamp and count describe where the message was. A Reader
// ignores them. The member lost marks a record that a promotion has lost; see [Lost].
//
// # CSV
//
// CSV follows RFC 4180. The first line names the columns. A Writer uses UTF-8, a
// comma between cells and \n at the end of a line. It writes these columns, in this
// order:
//
//	_store        name
//	_durables     JSON array of names
//	_id           number
//	_stamp        RFC 3339
//	_count        number
//	_key          text
//	_ttl          such as 1h30m
//	_deliver_at   RFC 3339
//	_fields       JSON object, see [message.Message.AppendTyped]
//	_headers      JSON object of texts
//	_body         text, where the body is UTF-8
//	_body_base64  the body where it is not
//	_lost         JSON object, see [Lost]; only if the first record has one
//
// An empty cell means no value. A Reader accepts the columns in any order, and
// requires none of them. It ignores the first five and the last, and refuses a file that
// has only those.
//
// Every other column is a field, whose name must not begin with '_'. The field is a
// string, unless a kind follows the name after a colon, as in delay:int64. The kinds
// are string, int64, float64, bool, bytes (base64) and time; the usual synonyms are
// accepted.
//
// # Objects
//
// This format can only be read. It is JSON Lines in which the members of each
// object are the fields of a message, see [message.FromJSON].
//
// # Lines
//
// This format can only be read. Each line is the body of a message, so it takes any JSON.
//
// # Subjects
//
// A [SubjectTemplate] makes the subject of a message from the fields that were read.
//
// # Text as users save it
//
// A Reader accepts UTF-8 and UTF-16, byte order marks, the line ends of any system,
// and the empty rows and columns that spreadsheets leave. It detects the separator of
// CSV. A quote within a cell that does not begin with one is text. The Reader refuses
// ambiguous text, and says why; a [Dialect] then chooses the meaning.
// [Reader.Warnings] has what it accepts with doubts.
//
// A line, or a record of CSV, must not be longer than maxRecord. An [Error] has
// the line, the column and the reason. Blank lines are skipped.
package portable
