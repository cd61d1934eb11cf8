package removal

import (
	"regexp"
	"slices"
)

// personalDataPattern matches text that often identifies a person: email addresses, phone numbers, IBANs, and two or more
// capitalised words. It is used for warnings, because erasure removes payloads but not stream names or tags.
var personalDataPattern = regexp.MustCompile(
	`[\w.+-]+@[\w-]+\.[\w.-]+` +
		`|(^|[^\w])\+\d[\d ()./-]{6,}\d` +
		`|(^|[^\w])[A-Z]{2}\d{2}[A-Z0-9]{11,30}($|[^\w])` +
		`|\p{Lu}\p{Ll}+[ ._-]+(\p{Lu}\p{Ll}*[ ._-]+)*\p{Lu}\p{Ll}+`)

// derivedIDPattern matches an ID from api.DerivedID: 32 bytes in unpadded base64url.
var derivedIDPattern = regexp.MustCompile(`^[\w-]{42}[AEIMQUYcgkosw048](/|$)`)

// maxIdentifyingNames is the maximum number of potentially identifying names to report.
const maxIdentifyingNames = 20

// identifyingNames returns the names that may identify a person.
func identifyingNames(lists ...[]string) []string {
	var found []string
	for _, name := range slices.Concat(lists...) {
		if len(found) == maxIdentifyingNames {
			break
		}
		withoutDerivedID := derivedIDPattern.ReplaceAllString(name, "") // a hash may resemble a name by chance
		if personalDataPattern.MatchString(withoutDerivedID) && !slices.Contains(found, name) {
			found = append(found, name)
		}
	}
	return found
}
