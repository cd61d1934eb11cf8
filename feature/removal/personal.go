package removal

import (
	"regexp"
	"slices"
)

// personal matches text that often identifies a person: email addresses, phone numbers, IBANs, and two or more
// capitalised words. It is used for warnings, because erasure removes payloads but not stream names or tags.
var personal = regexp.MustCompile(
	`[\w.+-]+@[\w-]+\.[\w.-]+` +
		`|(^|[^\w])\+\d[\d ()./-]{6,}\d` +
		`|(^|[^\w])[A-Z]{2}\d{2}[A-Z0-9]{11,30}($|[^\w])` +
		`|\p{Lu}\p{Ll}+[ ._-]+(\p{Lu}\p{Ll}*[ ._-]+)*\p{Lu}\p{Ll}+`)

// derivedID matches an ID from api.DerivedID: 32 bytes in unpadded base64url.
var derivedID = regexp.MustCompile(`^[\w-]{42}[AEIMQUYcgkosw048](/|$)`)

// maxPersonal is the maximum number of potentially identifying names to report.
const maxPersonal = 20

// identifying returns the names that may identify a person.
func identifying(lists ...[]string) []string {
	var found []string
	for _, name := range slices.Concat(lists...) {
		if len(found) < maxPersonal && personal.MatchString(derivedID.ReplaceAllString(name, "")) && !slices.Contains(found, name) {
			found = append(found, name)
		}
	}
	return found
}
