// Package sheet reads CSV and .xlsx tables as users and spreadsheet applications save them, including titles above the
// header, total rows, decimal commas and locale-specific dates. It also reads the text dumps of Postgres and MySQL.
//
// It infers the separator, decimal mark and date order from the rows of the file. If a value remains ambiguous, the
// error names the cell and the `cairn import` flag that resolves it. Any remaining guess is reported as a note. Rows
// are streamed, so memory use does not grow with the file, except that a workbook's shared strings are held in memory.
// A Table is not safe for concurrent use.
package sheet
