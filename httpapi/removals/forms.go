package removals

import "cairn/client/api"

// The forms that the routes here name. They only describe: see package form.

//api:inline
type ListErasuresJson struct {
	Erasures []api.Erasure `json:"erasures"`
}
