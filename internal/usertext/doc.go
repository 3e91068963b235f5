// Package usertext reads text files as users save them, and writes text for people.
//
// A [Reader] returns UTF-8 without a byte order mark. The source may be UTF-8 or UTF-16,
// with or without a mark. For a file that is not text, such as a workbook or an archive,
// it returns a [*KindError], which says what the file is and what to do. Other bytes
// that are not UTF-8 pass unchanged, because a message may hold any bytes. A caller that
// needs UTF-8 can name the likely encoding with [NotUTF8].
//
// [Nearest] finds the name that a user has probably mistyped.
//
// [Shown] and [ShownLines] escape characters that a terminal or a browser would not
// display as such. [Harmless] does so for whole output, also JSON.
// [Plain] shortens the text of an error. [Count], [Grouped] and [Bytes] write numbers.
// [ShellQuote] writes a word of a command that the user may copy.
package usertext
