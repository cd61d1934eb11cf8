package projections

import (
	"cairn/feature/rows/namecheck"
	"cairn/httpapi/request"
)

// maxStoredTypes is the number of event types above which a definition's types are not compared with those in the log.
const maxStoredTypes = 1000

// nameWarnings returns the likely misspellings in a definition.
func (s *Service) nameWarnings(x *request.Exchange, name string, body []byte) []string {
	catalog := s.Reads.Catalog()
	d, err := catalog.Parse(name, body)
	if err != nil {
		return nil // the dry run has reported it
	}
	return namecheck.Warnings(*d, catalog.Coming(), s.storedTypes(x))
}

// storedTypes returns the event types in the log, if the caller may know all of them.
func (s *Service) storedTypes(x *request.Exchange) (types []string) {
	if !x.Caller.MayReadAll() {
		return nil
	}
	v := s.Reads.View(0)
	defer v.Close()
	names, err := v.Index().Types("", "", maxStoredTypes+1)
	if err != nil || len(names) > maxStoredTypes {
		return nil // a warning is not worth failing the request
	}
	for _, name := range names {
		types = append(types, name.Text)
	}
	return types
}
